package operator

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strconv"

	"ichor.maesh.dev/cmd/ichor/internal/operate/submit"
	"ichor.maesh.dev/internal/network/nodeproxy"
	"ichor.maesh.dev/schema"
)

// File is a download. It is complete before it is sent, so that a failure never looks like a file.
type File struct {
	Name string
	Data []byte
	// Note tells the user what the file holds, or how to open it.
	Note string
}

// Download creates a file for a cluster of the workspace.
type Download func(ctx context.Context, workspace *submit.Workspace, cluster *schema.TalosCluster) (File, error)

func (s *Server) serveDownload(create Download) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		name := r.PathValue("cluster")
		file, err := s.createFile(nodeproxy.Select(r.Context(), name), name, create)
		if err != nil {
			s.site.WriteError(w, http.StatusUnprocessableEntity, err)
			return
		}
		s.config.Log.Info("downloaded", "cluster", name, "file", file.Name)
		w.Header().Set("Content-Type", "application/octet-stream")
		w.Header().Set("Content-Length", strconv.Itoa(len(file.Data)))
		w.Header().Set("Content-Disposition", `attachment; filename="`+file.Name+`"`)
		w.Header().Set("X-Ichor-Note", url.PathEscape(s.config.Scrubber.Text(file.Note)))
		_, _ = w.Write(file.Data)
	}
}

func (s *Server) createFile(ctx context.Context, name string, create Download) (File, error) {
	workspace, err := s.openFleet(ctx, name, "")
	if err != nil {
		return File{}, err
	}
	defer workspace.Close()
	cluster := workspace.Fleet.Cluster(name)
	if cluster == nil {
		return File{}, workspace.ExplainMissing(fmt.Errorf("the repository has no TalosCluster %s", name))
	}
	return create(ctx, workspace, cluster)
}
