package serve

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Dump returns the command "gregor dump".
func Dump() *cobra.Command {
	d := &dumper{}
	output := "text"
	c := &cobra.Command{
		Use:   "dump FILE…",
		Short: "Print the contents of data files: segments, indexes, metadata",
		Long: `Each item in a file is printed on its own line. Given a directory, dump prints all files in it that it
can read:

  *.log         the batches of a segment; --records adds their records
  *.index       offsets and the positions of their batches
  *.timeindex   timestamps and offsets
  *.snapshot    the state of a partition's producers
  wal-*         the metadata log
  snapshot-*    a snapshot of the metadata

Records in __consumer_offsets are decoded. If a node is using a file, the last batch may appear incomplete. If a batch
in a *.log file has a bad checksum, the command skips its records, prints the rest, and then fails.

Unless the node was stopped cleanly, its newest records may be only in the journal, which dump does not read.

JSON fields, one object per line: file, type, and the fields shown in the text output. The type is batch, record,
control, offset, group, index, timeindex, producer, entry, members, state, snapshot, replaced, or the type of a metadata
record.`,
		Example: `  gregor dump data/logs/orders-0
  gregor dump data/logs/orders-0/00000000000000000000.log --records
  gregor dump data/metadata -o json \
    | jq -c 'select(.type == "TopicRecord")'`,
		Args: command.AtLeast(1, "file or directory"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if output != "text" && output != "json" {
				return command.WrongUsage("invalid output format %q: use text or json", output)
			}
			d.json, d.fs = output == "json", vfs.OS(false)
			d.out = bufio.NewWriter(cmd.OutOrStdout())
			err := d.all(args)
			if flushed := command.AsOutputError(d.out.Flush()); err == nil {
				err = flushed
			}
			return err
		},
	}
	c.Flags().StringVarP(&output, "output", "o", output, "output `FORMAT`: text or json")
	c.Flags().BoolVarP(&d.records, "records", "r", false, "also print the records in segments")
	command.CompleteValues(c, "output", "text", "json")
	return c
}

// dumper prints the contents of data files.
type dumper struct {
	out     *bufio.Writer
	fs      vfs.FS
	json    bool
	records bool
	file    string // the file that is being printed
	damaged int    // number of batches with a bad checksum
}

// printer returns the function that prints a file with the given name, or nil if dump cannot read such files.
func (d *dumper) printer(name string) func(string) error {
	base := filepath.Base(name)
	switch {
	case strings.HasPrefix(base, "wal-"):
		return d.metadataLog
	case strings.HasPrefix(base, "snapshot-") && filepath.Ext(base) != ".tmp":
		return d.metadataSnapshot
	}
	switch filepath.Ext(base) {
	case ".log":
		return d.segment
	case ".index":
		return d.index
	case ".timeindex":
		return d.timeIndex
	case ".snapshot":
		return d.producers
	}
	return nil
}

func (d *dumper) all(args []string) error {
	var files []string
	for _, arg := range args {
		info, err := os.Stat(arg)
		switch {
		case errors.Is(err, os.ErrNotExist):
			return fmt.Errorf("file %s does not exist", arg)
		case err != nil:
			return err
		case !info.IsDir() && d.printer(arg) == nil:
			return command.WrongUsage("cannot read %s: use *.log, *.index, *.timeindex, *.snapshot, wal-* and snapshot-* files", arg)
		case !info.IsDir():
			files = append(files, arg)
			continue
		}
		found, err := d.within(arg)
		if err != nil {
			return err
		}
		if len(found) == 0 {
			return fmt.Errorf("no data files in %s", arg)
		}
		files = append(files, found...)
	}
	for _, file := range files {
		if d.file = filepath.ToSlash(file); !d.json {
			fmt.Fprintf(d.out, "# %s\n", d.file)
		}
		if err := d.printer(file)(d.file); err != nil {
			if strings.Contains(err.Error(), d.file) {
				return err
			}
			return fmt.Errorf("%s: %w", d.file, err)
		}
	}
	if d.damaged > 0 {
		return fmt.Errorf("%s with a wrong checksum", map[bool]string{true: "1 batch", false: fmt.Sprint(d.damaged, " batches")}[d.damaged == 1])
	}
	return nil
}

func (d *dumper) within(dir string) (files []string, err error) {
	err = filepath.WalkDir(dir, func(name string, entry os.DirEntry, err error) error {
		if err == nil && !entry.IsDir() && d.printer(name) != nil {
			files = append(files, name)
		}
		return err
	})
	return files, err
}

// line prints one item, given as alternating names and values. The text format omits nil fields, except "key" and
// "value".
func (d *dumper) line(indent, kind string, pairs ...any) error {
	var b strings.Builder
	if d.json {
		fmt.Fprintf(&b, `{"file":%s,"type":%s`, quoted(d.file), quoted(kind))
	} else {
		b.WriteString(indent + kind)
	}
	for i := 0; i+1 < len(pairs); i += 2 {
		switch name, value := pairs[i].(string), pairs[i+1]; {
		case d.json:
			fmt.Fprintf(&b, ",%s:%s", quoted(name), quoted(value))
		case value != nil:
			fmt.Fprintf(&b, " %s=%s", name, dumpText(value))
		case name == "key" || name == "value":
			fmt.Fprintf(&b, " %s=null", name)
		}
	}
	if d.json {
		b.WriteByte('}')
	}
	b.WriteByte('\n')
	_, err := d.out.WriteString(b.String())
	return err
}

// quoted returns a value as JSON.
func quoted(v any) string {
	text, err := json.Marshal(v)
	if err != nil {
		return `"` + strings.ReplaceAll(err.Error(), `"`, `'`) + `"`
	}
	return string(text)
}

func dumpText(v any) string {
	switch v := v.(type) {
	case string:
		if v != "" && !strings.ContainsFunc(v, func(r rune) bool { return r <= ' ' || r == '"' || r == 0x7f }) {
			return v
		}
	case map[string]any, []any:
		return quoted(v)
	case int64, int32, int16, int8, int, uint64, uint16, bool:
		return fmt.Sprint(v)
	}
	return quoted(v)
}

// plain converts a value of any type to maps, slices and scalars for JSON. IDs become strings, and byte slices are
// hex-encoded.
func plain(v reflect.Value) any {
	if v.CanInterface() {
		if s, ok := v.Interface().(fmt.Stringer); ok && v.Kind() != reflect.Pointer && v.Kind() != reflect.Struct {
			return s.String()
		}
	}
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		if v.IsNil() {
			return nil
		}
		return plain(v.Elem())
	case reflect.Struct:
		fields := map[string]any{}
		for i := range v.NumField() {
			if f := v.Type().Field(i); f.IsExported() && f.Name != "UnknownTags" {
				fields[snake(f.Name)] = plain(v.Field(i))
			}
		}
		return fields
	case reflect.Slice, reflect.Array:
		switch {
		case v.Kind() == reflect.Slice && v.IsNil():
			return nil
		case v.Kind() == reflect.Array && v.Type().ConvertibleTo(reflect.TypeFor[kafka.TopicID]()):
			return v.Convert(reflect.TypeFor[kafka.TopicID]()).Interface().(kafka.TopicID).String()
		case v.Type().Elem().Kind() == reflect.Uint8:
			return fmt.Sprintf("%x", v.Interface())
		}
		list := []any{}
		for i := range v.Len() {
			list = append(list, plain(v.Index(i)))
		}
		return list
	}
	return v.Interface()
}

// pairs returns the alternating names and values of a struct's fields, in the form that dumper.line expects.
func pairs(v any) []any {
	s := reflect.Indirect(reflect.ValueOf(v))
	var all []any
	for i := range s.NumField() {
		if f := s.Type().Field(i); f.IsExported() && f.Name != "UnknownTags" {
			all = append(all, snake(f.Name), plain(s.Field(i)))
		}
	}
	return all
}

// snake converts a Go name to snake case: LeaderEpoch becomes leader_epoch, ISR becomes isr, and ClusterID becomes
// cluster_id.
func snake(name string) string {
	var b strings.Builder
	upper := func(i int) bool { return i >= 0 && i < len(name) && name[i] >= 'A' && name[i] <= 'Z' }
	for i := range len(name) {
		if upper(i) && i > 0 && (!upper(i-1) || i+1 < len(name) && !upper(i+1)) {
			b.WriteByte('_')
		}
		b.WriteByte(name[i])
	}
	return strings.ToLower(b.String())
}

// isOffsetsTopic reports whether a segment belongs to __consumer_offsets, based on its directory name.
func isOffsetsTopic(file string) bool {
	return strings.HasPrefix(path.Base(path.Dir(file)), "__consumer_offsets-")
}

// flagNames joins the names of the flags that are set, given alternating names and booleans. If none is set, it returns
// nil, so that the text output omits the field.
func flagNames(flags ...any) any {
	var names []string
	for i := 0; i+1 < len(flags); i += 2 {
		if flags[i+1].(bool) {
			names = append(names, flags[i].(string))
		}
	}
	if len(names) == 0 {
		return nil
	}
	return strings.Join(slices.Compact(names), ",")
}
