package setup

import (
	"encoding/json"
	"os"
	"path/filepath"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/storage"
)

// insideFile, in the data directory of a container's node, has its Inside. The variables would not do, because start scripts and
// flags can set the listeners too.
const insideFile = "inside.json"

// Inside says how the commands in a container reach its node, whose advertised addresses may work only from outside.
type Inside struct {
	Bootstrap string            `json:"bootstrap,omitempty"` // a listener without TLS or logins, if possible that for other nodes
	Routes    map[string]string `json:"routes"`              // the address of each listener, by the one that it advertises
}

// Write stores the addresses for Variables.Inside.
func (i Inside) Write(fs vfs.FS, dir string) error {
	text, _ := json.Marshal(i) // it has only strings
	return vfs.WriteFile(fs, filepath.Join(dir, insideFile), text)
}

// Inside returns the addresses of the node that runs in this container. They are empty if there is none.
func (v Variables) Inside() (i Inside) {
	dir, err := v.DefaultDataDir()
	if !v.inImage() || err != nil || !storage.InUse(filepath.Join(dir, "logs")) {
		return i
	}
	text, err := os.ReadFile(filepath.Join(dir, insideFile))
	if err != nil || json.Unmarshal(text, &i) != nil {
		return Inside{}
	}
	return i
}
