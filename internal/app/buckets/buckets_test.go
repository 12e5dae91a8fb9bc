package buckets

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/gregorhq/gregor/internal/base/bucket"
)

func try(url string) error {
	s, err := Open(url)
	if err != nil {
		return err
	}
	return bucket.Try(s, "probes/", "test")
}

func expectError(t *testing.T, err error, words string) {
	t.Helper()
	if !strings.Contains(fmt.Sprint(err), words) {
		t.Errorf("got %v, want %q", err, words)
	}
}

// checkStore checks what bucket.Store promises, with a directory of the given size.
func checkStore(t *testing.T, url string, objects int) {
	if err := try(url); err != nil {
		t.Fatal(err)
	}
	s, _ := Open(url)
	h, large := bucket.Home{Store: s, Cluster: "a cluster+ü"}, bytes.Repeat([]byte("0123456789"), 2<<20)
	expectError(t, errors.Join(h.Write("large", slices.Clone(large)), s.Copy(h.Path("large"), "other/large"), s.Delete(h.Path("large")), s.Delete("none")), "<nil>")
	other := bucket.Home{Store: s, Cluster: "other"}
	if data, err := other.ReadAt("large", 0, make([]byte, len(large)+h.Key.Overhead())); err != nil || !bytes.Equal(data, large) {
		t.Errorf("the copy differs: %v", err)
	}
	for _, position := range []int{len(large), 2 * len(large)} {
		_, err := other.ReadAt("large", int64(position), make([]byte, 100))
		expectError(t, err, "other/large: it is corrupt: it ends before")
	}
	expectError(t, s.Put(h.Path("torn"), 1000, io.MultiReader(strings.NewReader("half"), iotest.ErrReader(errors.New("no more")))), "no more")
	for _, name := range []string{"large", "torn"} {
		_, err := h.Read(name)
		expectError(t, err, name+": it is missing")
	}
	var want, got []string
	for i := range objects {
		want = append(want, fmt.Sprintf("many/%d/%05d", 3*i/objects, i))
		expectError(t, h.Write(want[i], nil), "<nil>")
	}
	err := h.Walk("many/", func(name string) bool {
		got = append(got, name)
		return true
	})
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("listed %d of %d objects: %v", len(got), objects, err)
	}
}

func TestDirectory(t *testing.T) { checkStore(t, "file://"+t.TempDir(), 10) }

func TestWrongURLs(t *testing.T) {
	for url, words := range map[string]string{"backups": "use s3://", "gs://b": "use s3://", "file://relative": "file:///DIRECTORY", "s3://a:b@c": "keys in the environment",
		"s3://b?secret=x": `unknown option "secret"`, "s3://b?endpoint=host:9000": "use https://"} {
		_, err := Open(url)
		expectError(t, err, words)
	}
	expectError(t, try("file://"+t.TempDir()+"/unmounted"), "create or mount")
}

func TestKeyFiles(t *testing.T) {
	name, digits := t.TempDir()+"/key", strings.Repeat("ff", 32)
	for text, valid := range map[string]bool{digits: true, "\ufeff" + digits + "\r\n": true, "\xff\xfe" + strings.Repeat("F\x00", 64): true,
		strings.Repeat("/", 42) + "8=\n": true, "": false, "password": false, digits[2:]: false} {
		expectError(t, os.WriteFile(name, []byte(text), 0o600), "<nil>")
		if key, err := ReadKey(name); (err == nil) != valid || valid && fmt.Sprintf("%x", *key) != digits {
			t.Errorf("%q: %x, %v", text, key, err)
		}
	}
}
