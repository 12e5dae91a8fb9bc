package streamstest

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"

	"github.com/gregorhq/gregor/internal/base/textfile"
	"github.com/gregorhq/gregor/streams"
)

// CheckState fails the test if an app would refuse to run the topology on the state of the version that a file describes.
// Keep the file in your repository. For allowed, see [streams.Config].AllowStateChanges.
//
// If the file is missing, or the topology has changed in a way that is safe or allowed, CheckState writes the file. It
// then fails once, so that the file is not left out of the commit.
func CheckState(t T, topology *streams.Topology, file string, allowed ...string) {
	t.Helper()
	current := topology.Manifest()
	earlier, err := textfile.Read(file, func(data []byte) ([]byte, error) {
		text, err := textfile.Decode(data)
		if err != nil {
			return nil, err
		}
		return []byte(text), topology.CheckManifest([]byte(text), allowed...)
	})
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.Fatalf("%v\nTo accept the topology in this test, delete %s.", err, file)
		return
	}
	if sameJSON(earlier, current) {
		return
	}
	if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, current, 0o644)); err != nil {
		t.Fatal(err)
		return
	}
	t.Fatalf("streamstest: wrote %s: commit it, and run the test again", file)
}

func sameJSON(a, b []byte) bool {
	var first, second any
	err := errors.Join(json.Unmarshal(a, &first), json.Unmarshal(b, &second))
	return err == nil && reflect.DeepEqual(first, second)
}
