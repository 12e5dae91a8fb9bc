package file

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/connect"
)

// follower reads a file, and stores positions as a worker does.
type follower struct {
	*testing.T
	name     string
	source   *source
	position map[string]any

	restartsOften bool // before each batch
}

func (f *follower) restart() {
	if f.source != nil {
		f.source.Close()
	}
	s, _ := newSource(f.Context(), connect.Config{"file": f.name, "topic": "t", "batch.size": "2"}, func(map[string]any) map[string]any { return f.position })
	f.source = s.(*source)
}

func (f *follower) must(err error) {
	if f.Helper(); err != nil {
		f.Fatal(err)
	}
}

func (f *follower) add(name, text string) {
	file, err := os.OpenFile(name, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	f.must(err)
	_, err = file.WriteString(text)
	f.must(errors.Join(err, file.Close()))
}

func (f *follower) expect(want ...string) {
	f.Helper()
	var got []string
	for {
		if f.restartsOften {
			f.restart()
		}
		records, err := f.source.read()
		if f.must(err); len(records) == 0 {
			break
		}
		for _, r := range records {
			if r.Source != nil {
				f.position = r.Position
			}
			if errors.Is(r.Err, errLongLine) {
				got = append(got, "too long")
			} else if r.Topic != "" {
				got = append(got, r.Value.(string))
			}
		}
	}
	if !slices.Equal(got, want) {
		f.Fatalf("got %.100q, want %q", got, want)
	}
}

func newFollower(t *testing.T) *follower {
	f := &follower{T: t, name: filepath.Join(t.TempDir(), "log")}
	f.restart()
	t.Cleanup(func() { f.source.Close() })
	return f
}

func TestRotationLosesNoLine(t *testing.T) {
	for name, rotate := range map[string]func(*follower){
		"rename": func(f *follower) { f.must(os.Rename(f.name, filepath.Join(filepath.Dir(f.name), "old"))) },
		"copy and truncate": func(f *follower) {
			text, err := os.ReadFile(f.name)
			f.must(errors.Join(err, os.WriteFile(f.name+".1", text, 0o644), os.Truncate(f.name, 0)))
		},
	} {
		for _, stopped := range []bool{false, true} {
			t.Run(name, func(t *testing.T) {
				f := newFollower(t)
				f.add(f.name, "head\none\n")
				f.expect("head", "one")
				f.add(f.name, "two\nthree")
				rotate(f)
				f.add(f.name, "head\na line that is longer than the old file\n")
				if stopped {
					f.restart()
				}
				f.expect("two", "three", "head", "a line that is longer than the old file")
				f.restart()
				f.expect()
			})
		}
	}
}

// shift rotates the file as logrotate does. It compresses the files from a number on, and keeps their times.
func (f *follower) shift(compressFrom int) {
	for n := 9; n >= 0; n-- {
		from, to := strings.TrimSuffix(fmt.Sprint(f.name, ".", n), ".0"), fmt.Sprint(f.name, ".", n+1)
		_ = os.Rename(from+".gz", to+".gz")
		if os.Rename(from, to) != nil || n+1 < compressFrom {
			continue
		}
		info, err := os.Stat(to)
		f.must(err)
		text, err := os.ReadFile(to)
		f.must(err)
		var packed bytes.Buffer
		w := gzip.NewWriter(&packed)
		_, err = w.Write(text)
		f.must(errors.Join(err, w.Close(), os.WriteFile(to+".gz", packed.Bytes(), 0o644), os.Remove(to)))
		f.must(os.Chtimes(to+".gz", time.Time{}, info.ModTime()))
	}
}

func TestSeveralRotationsLoseNoLine(t *testing.T) {
	for _, compressFrom := range []int{1, 2, 100} {
		for _, stopped := range []bool{false, true} {
			t.Run(fmt.Sprint(compressFrom, stopped), func(t *testing.T) {
				f := newFollower(t)
				f.add(f.name, "older\n")
				f.shift(compressFrom)
				f.add(f.name, "one\n")
				f.expect("one")
				for _, text := range []string{"two\n", "three\nfour\nfive", "", "six\n"} {
					f.add(f.name, text)
					f.shift(compressFrom)
				}
				f.add(f.name+".bak", "a backup\n")
				f.add(f.name, "seven\n")
				f.restartsOften = stopped
				f.expect("two", "three", "four", "five", "six", "seven")
				f.restart()
				f.expect()
			})
		}
	}
}

func TestLaterFilesAreReadIfTheOldOneIsGone(t *testing.T) {
	f := newFollower(t)
	f.add(f.name+".3", "older\n")
	f.add(f.name, "one\n")
	f.must(os.Chtimes(f.name+".3", time.Time{}, time.Unix(1, 0)))
	f.must(os.Chtimes(f.name, time.Time{}, time.Unix(2, 0)))
	f.expect("one")
	f.must(os.Remove(f.name))
	f.add(f.name+".1", "two\n")
	f.add(f.name, "three\n")
	f.restart()
	f.expect("two", "three")
}

func TestReplacedFileIsReadFromItsStart(t *testing.T) {
	f := newFollower(t)
	f.add(f.name, "one\n")
	f.expect("one")
	f.must(os.Remove(f.name))
	f.add(f.name, "another\nfile\n")
	f.restart()
	f.expect("another", "file")
	f.position = map[string]any{"position": int64(8)} // as earlier releases and Kafka Connect store it
	f.restart()
	f.expect("file")
}

func TestLinesAsPeopleSaveThem(t *testing.T) {
	for _, text := range []string{"\ufeffĊ\r\nb\r\n", "\xff\xfe\x0a\x01\r\x00\n\x00b\x00\n\x00", "\xfe\xff\x01\x0a\x00\n\x00b\x00\n"} {
		f := newFollower(t)
		f.add(f.name, text)
		f.expect("Ċ", "b")
	}
	f := newFollower(t)
	f.add(f.name, "one\n"+strings.Repeat("x", 3*maxLine))
	f.expect("one", "too long")
	f.add(f.name, "x\ntwo\n")
	f.expect("two")
}
