package backup

import (
	"encoding/json"
	"fmt"
	"path"
	"strings"

	"ichor.maesh.dev/statefile"
)

// decodeMovable authenticates a record that this cluster wrote with the given name below any prefix,
// so that a destination can be moved. The MAC still covers the key that the record was written for.
func decodeMovable(sealer *statefile.Sealer, name string, data []byte) (*statefile.Record, error) {
	var written struct {
		Key string `json:"key"`
	}
	_ = json.Unmarshal(data, &written) // DecodeRecord reports invalid JSON.
	return statefile.DecodeRecord(sealer, prefixOf(written.Key)+name, data)
}

// prefixOf returns the part of a key before its name, with the final slash.
func prefixOf(key string) string {
	return strings.TrimSuffix(key, path.Base(key))
}

// movedMarkerError reports the marker of an unfinished restore that was copied from another prefix.
type movedMarkerError struct{ from string }

func (e *movedMarkerError) Error() string {
	return fmt.Sprintf("it was copied from %.120q during a restore; finish that restore there, and copy the objects again", e.from)
}
