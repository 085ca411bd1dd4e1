package netfs

import "golang.org/x/sys/unix"

// Name names the network file system that a folder is on, or is empty.
func Name(path string) string {
	var stat unix.Statfs_t
	if err := unix.Statfs(path, &stat); err != nil || stat.Flags&unix.MNT_LOCAL != 0 {
		return ""
	}
	return unix.ByteSliceToString(stat.Fstypename[:])
}
