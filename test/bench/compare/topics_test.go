package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestDeletionIsOverWhenFilesAreGone(t *testing.T) {
	for path, removed := range map[string]bool{
		"output-1-0/":                  false,
		"output-1-0.a2-delete/000.log": false,
		"output-1-0.a2-delete/":        true,
		"output-10-0/000.log":          true,
		"meta.properties":              true,
	} {
		dir := t.TempDir()
		err := os.MkdirAll(filepath.Join(dir, filepath.Dir(path)), 0o755)
		if err == nil && !strings.HasSuffix(path, "/") {
			err = os.WriteFile(filepath.Join(dir, path), nil, 0o644)
		}
		if err != nil {
			t.Fatal(err)
		}
		if err := checkRemoved(dir, []string{"output-1"}); (err == nil) != removed {
			t.Errorf("%s: got %v", path, err)
		}
	}
}
