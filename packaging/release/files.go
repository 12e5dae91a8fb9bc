package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"io/fs"
	"os"
	"path"
	"strings"
)

// file is a file in an archive or a package. The name of a directory ends in a slash.
type file struct {
	name  string
	mode  int64
	data  []byte
	owner int
	link  string // the target, if it is a symbolic link
}

func text(name string, data []byte) file { return file{name: name, mode: 0o644, data: data} }

// readTree returns the files below a directory, in lexical order and with relative names.
func readTree(dir string) (files []file, err error) {
	tree := os.DirFS(dir)
	err = fs.WalkDir(tree, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		data, err := fs.ReadFile(tree, name)
		files = append(files, text(name, data))
		return err
	})
	return files, err
}

// readFiles reads the named files. Each result has only the base name of its file, without the directory.
func readFiles(names ...string) (files []file, err error) {
	for _, name := range names {
		data, err := os.ReadFile(name)
		if err != nil {
			return nil, err
		}
		files = append(files, text(path.Base(name), data))
	}
	return files, nil
}

// tar returns an archive of the files, with prefix before each name.
func (r *release) tar(prefix string, files []file) []byte {
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, f := range files {
		h := &tar.Header{Typeflag: tar.TypeReg, Name: prefix + f.name, Mode: f.mode, Size: int64(len(f.data)),
			Uid: f.owner, Gid: f.owner, ModTime: r.time}
		if strings.HasSuffix(f.name, "/") {
			h.Typeflag = tar.TypeDir
		}
		if f.link != "" {
			h.Typeflag, h.Linkname, h.Mode = tar.TypeSymlink, f.link, 0o777
		}
		must(0, w.WriteHeader(h))
		must(w.Write(f.data))
	}
	must(0, w.Close())
	return b.Bytes()
}

func compress(data []byte, level int) []byte {
	var b bytes.Buffer
	w := must(gzip.NewWriterLevel(&b, level))
	must(w.Write(data))
	must(0, w.Close())
	return b.Bytes()
}

// must panics if err is not nil. It is for in-memory operations, which fail only if this program has a bug.
func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
