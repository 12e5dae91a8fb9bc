package released

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func archiveFile(format int) string { return fmt.Sprintf("testdata/data/format-%d.tar.gz", format) }
func surveyFile(format int) string  { return fmt.Sprintf("testdata/data/format-%d.txt", format) }

// pack archives the data directories in dir. It leaves out what ties them to this machine: the node's last address,
// which a node contacts when it starts, and the location of dir, which placement files and the admin's
// settings mention.
func pack(t *testing.T, dir string) []byte {
	var archive bytes.Buffer
	zipped := must(gzip.NewWriterLevel(&archive, gzip.BestCompression))(t)
	w := tar.NewWriter(zipped)
	check(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || name == "." || strings.HasSuffix(name, "data/address") {
			return err
		}
		if entry.IsDir() {
			return w.WriteHeader(&tar.Header{Name: name + "/", Typeflag: tar.TypeDir, Mode: 0o755})
		}
		data := must(os.ReadFile(filepath.Join(dir, name)))(t)
		if strings.Contains(name, "/placement/") || strings.HasSuffix(name, "/admin.properties") {
			data = bytes.ReplaceAll(data, []byte(dir), nil)
		}
		if bytes.Contains(data, []byte(dir)) {
			t.Errorf("%s contains the path %s", name, dir)
		}
		check(t, w.WriteHeader(&tar.Header{Name: name, Size: int64(len(data)), Mode: 0o644}))
		_, err = w.Write(data)
		return err
	}))
	check(t, w.Close())
	check(t, zipped.Close())
	return archive.Bytes()
}

// unpack returns a directory with a copy of the data of a format.
func unpack(t *testing.T, format int) string {
	dir := t.TempDir()
	r := tar.NewReader(must(gzip.NewReader(bytes.NewReader(must(os.ReadFile(archiveFile(format)))(t))))(t))
	for {
		header, err := r.Next()
		if err == io.EOF {
			return dir
		}
		check(t, err)
		if name := filepath.Join(dir, header.Name); header.Typeflag == tar.TypeDir {
			check(t, os.Mkdir(name, 0o700))
		} else {
			file := must(os.OpenFile(name, os.O_WRONLY|os.O_CREATE, 0o600))(t) // a node refuses keys that others can read
			must(io.Copy(file, r))(t)
			check(t, file.Close())
		}
	}
}
