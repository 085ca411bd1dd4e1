package submit

import "io/fs"

// Tree returns the files of the commit that the fleet was read from.
func (w *Workspace) Tree() fs.FS { return w.revision.Tree }
