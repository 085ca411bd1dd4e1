package talossim

import "fmt"

// WriteLog appends a line to the log of a service or static pod, or to "kernel", in the current boot.
func (n *Node) WriteLog(id, line string) error {
	m := n.current()
	if m == nil {
		return fmt.Errorf("%s is not running", n.Name())
	}
	m.WriteLog(id, line)
	return nil
}
