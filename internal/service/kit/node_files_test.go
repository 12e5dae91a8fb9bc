package kit

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"
)

func TestFileThatAppearsDuringItsCheckIsAllowed(t *testing.T) {
	f := Files{Users: "connectors", Dir: t.TempDir()}
	for i := 0; i < 300 && !t.Failed(); i++ {
		name := filepath.Join(f.Dir, strconv.Itoa(i))
		created := make(chan error, 1)
		go func() { created <- os.Mkdir(name, 0o777) }()
		for len(created) == 0 {
			if err := f.Check(name); err != nil {
				t.Error(err)
			}
		}
		if err := <-created; err != nil {
			t.Fatal(err)
		}
	}
}
