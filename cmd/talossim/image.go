package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/test/talossim/world"
)

func newImage(dir *string) *cobra.Command {
	var image world.Image
	cmd := &cobra.Command{
		Use:     "image SUFFIX",
		Short:   "Set how the images whose names end with SUFFIX behave; without flags, reset them",
		Example: "  talossim ctl --dir sim image :v1.14.1 --fault falls-back",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if image.Fault != "" && !slices.Contains(world.ImageFaults(), image.Fault) {
				return fmt.Errorf("--fault must be one of %v, not %q", world.ImageFaults(), image.Fault)
			}
			body, err := json.Marshal(image)
			if err != nil {
				return err
			}
			return post(cmd.Context(), *dir, "/images?suffix="+url.QueryEscape(args[0]), body)
		},
	}
	flags := cmd.Flags()
	flags.StringVar((*string)(&image.Fault), "fault", "", fmt.Sprint("one of ", world.ImageFaults()))
	flags.DurationVar(&image.PullTime, "pull-time", 0, "duration of a pull, before the time scale (default 2s)")
	flags.StringVar(&image.Schematic, "schematic", "", "schematic ID that an installed machine reports (default: from the name)")
	flags.StringSliceVar(&image.Extensions, "extensions", nil, "extensions that an installed machine reports")
	return cmd
}

func serveImage(board switchboard) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var image world.Image
		if err := json.NewDecoder(r.Body).Decode(&image); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
		} else if err := board.SetImage(r.URL.Query().Get("suffix"), image); err != nil {
			http.Error(w, err.Error(), http.StatusConflict)
		} else {
			w.WriteHeader(http.StatusNoContent)
		}
	}
}
