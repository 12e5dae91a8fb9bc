package command

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregorhq/gregor/internal/base/textfile"
	"github.com/gregorhq/gregor/internal/service/schema"
)

// SchemaFile holds the flags that describe a schema in a file.
type SchemaFile struct {
	format     string
	references []string
}

// Flags adds the flags to a command.
func (f *SchemaFile) Flags(c *cobra.Command) {
	c.Flags().StringVar(&f.format, "type", "", "`TYPE`: avro, protobuf or json (default: from the file name)")
	c.Flags().StringArrayVar(&f.references, "reference", nil, "schema that this one refers to, as `NAME=SUBJECT:VERSION`; can be repeated")
	CompleteValues(c, "type", "avro", "protobuf", "json")
}

// schemaTypes maps file extensions and --type values to schema types.
var schemaTypes = map[string]sr.SchemaType{"avsc": sr.TypeAvro, "avro": sr.TypeAvro, "proto": sr.TypeProtobuf, "protobuf": sr.TypeProtobuf, "json": sr.TypeJSON}

// Read reads a schema from the named file, or from standard input if name is "-".
func (f *SchemaFile) Read(cmd *cobra.Command, name string) (s sr.Schema, err error) {
	kind := strings.ToLower(cmp.Or(f.format, strings.TrimPrefix(filepath.Ext(name), ".")))
	var known bool
	if s.Type, known = schemaTypes[kind]; !known {
		return s, WrongUsage("the type of the schema is unknown: give --type avro, protobuf or json")
	}
	for _, text := range f.references {
		name, rest, named := strings.Cut(text, "=")
		i := strings.LastIndexByte(rest, ':')
		version, err := strconv.Atoi(rest[i+1:])
		if !named || i < 1 || err != nil {
			return s, WrongUsage("invalid reference %q: use NAME=SUBJECT:VERSION", text)
		}
		s.References = append(s.References, sr.SchemaReference{Name: name, Subject: rest[:i], Version: version})
	}
	in := cmd.InOrStdin()
	if name != "-" {
		file, err := os.Open(name)
		if err != nil {
			return s, err
		}
		defer file.Close()
		in = file
	}
	if s.Schema, err = readSchema(in); err != nil && name != "-" {
		err = fmt.Errorf("%s: %w", name, err)
	}
	return s, err
}

func readSchema(in io.Reader) (string, error) {
	const limit = 2*schema.MaxBytes + 2 // in UTF-16, with a byte order mark
	data, err := io.ReadAll(io.LimitReader(in, limit+1))
	if err != nil {
		return "", err
	} else if len(data) > limit {
		return "", fmt.Errorf("%w: the limit is %d bytes", schema.ErrTooLarge, schema.MaxBytes)
	}
	text, err := textfile.Decode(data)
	if err == nil && strings.TrimSpace(text) == "" { // a registry takes an empty schema for the subject's latest one
		err = errors.New("the schema is empty")
	}
	return text, err
}
