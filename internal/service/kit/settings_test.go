package kit

import (
	"os"
	"path/filepath"
	"testing"
)

func TestOnlyTheOwnerCanReadReplacedSettings(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "env")
	if err := os.WriteFile(file, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	if err := (Connection{Bootstrap: []string{"a:1"}}).WriteSettings(dir, true); err != nil {
		t.Fatal(err)
	}
	info, err := os.Stat(file)
	if err != nil || info.Mode().Perm() != 0o600 || info.Size() == 0 {
		t.Errorf("%v, %v", info, err)
	}
}
