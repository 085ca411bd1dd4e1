package main

import (
	"fmt"
	"io"
	"net/http"
	"net/url"

	"github.com/spf13/cobra"
)

func newLog(dir *string) *cobra.Command {
	return &cobra.Command{
		Use:   "log NODE SERVICE LINE",
		Short: "Append a line to the log of a service, a static pod or the kernel",
		Args:  cobra.ExactArgs(3),
		RunE: func(cmd *cobra.Command, args []string) error {
			return post(cmd.Context(), *dir, "/logs/"+url.PathEscape(args[0])+"/"+url.PathEscape(args[1]), []byte(args[2]))
		},
	}
}

func serveLog(board switchboard) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if line, err := io.ReadAll(http.MaxBytesReader(w, r.Body, 1<<20)); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
		} else if err := board.WriteLog(r.PathValue("machine"), r.PathValue("id"), string(line)); err != nil {
			http.Error(w, err.Error(), http.StatusConflict)
		} else {
			w.WriteHeader(http.StatusNoContent)
		}
	}
}

func (b *board) WriteLog(machine, id, line string) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.farm == nil {
		return errStarting
	}
	node := b.farm.Node(machine)
	if node == nil {
		return fmt.Errorf("unknown machine %q", machine)
	}
	return node.WriteLog(id, line)
}
