package s3

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// layout decides which folder a record belongs to, and how files are named.
type layout struct {
	config   connect.Config
	fields   []string      // for the FieldPartitioner
	path     []pathPart    // for the time-based partitioners
	duration time.Duration // times are rounded down to a multiple of it
	zone     *time.Location
	offset   string // the format of the offset in a file's name
}

func newLayout(config connect.Config, zone *time.Location) (*layout, error) {
	l := &layout{config: config, zone: zone, offset: fmt.Sprintf("%%0%dd", config.Int("filename.offset.zero.pad.width"))}
	path, duration := config["path.format"], config.Milliseconds("partition.duration.ms")
	switch strings.TrimPrefix(config["partitioner.class"], partitioners) {
	case "FieldPartitioner":
		if l.fields = config.List("partition.field.name"); len(l.fields) == 0 {
			return nil, errors.New("the FieldPartitioner needs partition.field.name")
		}
		return l, nil
	case "HourlyPartitioner":
		path, duration = "'year'=YYYY/'month'=MM/'day'=dd/'hour'=HH", time.Hour
	case "DailyPartitioner":
		path, duration = "'year'=YYYY/'month'=MM/'day'=dd", 24*time.Hour
	case "TimeBasedPartitioner":
		if path == "" || duration <= 0 {
			return nil, errors.New("the TimeBasedPartitioner needs path.format and partition.duration.ms")
		}
	default:
		return l, nil
	}
	l.duration = duration
	var err error
	l.path, err = parsePath(path)
	return l, err
}

// clock reports whether a record's time is the wall-clock time at which the connector writes it.
func (l *layout) clock() bool { return l.config["timestamp.extractor"] == "Wallclock" }

// time returns the time of a record according to timestamp.extractor.
func (l *layout) time(r *connect.Record) (time.Time, error) {
	switch l.config["timestamp.extractor"] {
	case "Record":
		return r.Timestamp, nil
	case "RecordField":
		name := l.config["timestamp.field"]
		schema, value, err := field(r.Value, name)
		if err != nil {
			return time.Time{}, err
		}
		if kind := debezium.Logical(schema); kind != "" && kind != "json" {
			return l.logicalTime(schema, value, name)
		}
		switch v := value.(type) {
		case time.Time:
			return v, nil
		case int64:
			return time.UnixMilli(v), nil
		case int32:
			return time.UnixMilli(int64(v)), nil
		case string:
			if t, err := time.Parse(time.RFC3339, v); err == nil {
				return t, nil
			}
		}
		return time.Time{}, fmt.Errorf("value %v of field %s is not a time; use a timestamp, a number of milliseconds, or a string such as 2026-01-02T03:04:05Z", value, name)
	default:
		return time.Now(), nil
	}
}

// logicalTime returns the time in a field with a logical type. It reads Debezium's dates and timestamps without a zone
// as local times, so that their folder has the same date.
func (l *layout) logicalTime(schema *connect.Schema, value any, name string) (time.Time, error) {
	t, ok := debezium.Time(schema, value)
	if !ok || debezium.Logical(schema) == "time" {
		return t, fmt.Errorf("value %v of field %s with type %s is not a finite date or timestamp", value, name, schema.Name)
	}
	if debezium.Zoneless(schema) || schema.Name == "io.debezium.time.Date" {
		t = time.Date(t.Year(), t.Month(), t.Day(), t.Hour(), t.Minute(), t.Second(), t.Nanosecond(), l.zone)
	}
	return t, nil
}

// field returns the schema, if there is one, and the value of a field. Dots separate the names of nested fields.
func field(value any, path string) (schema *connect.Schema, _ any, _ error) {
	for name := range strings.SplitSeq(path, ".") {
		found := false
		switch v := value.(type) {
		case *connect.Struct:
			if i := v.Schema.Field(name); i >= 0 {
				schema, value, found = v.Schema.Fields[i].Schema, v.Values[i], true
			}
		case map[string]any:
			if value, found = v[name]; schema != nil {
				schema = schema.Items
			}
		}
		if !found {
			return nil, nil, fmt.Errorf("the record has no field %s", path)
		}
	}
	return schema, value, nil
}

// folder returns the folder of a record inside the topic's folder.
func (l *layout) folder(r *connect.Record, t time.Time) (string, error) {
	if l.path != nil {
		return l.timeFolder(t), nil
	}
	if l.fields == nil {
		return "partition=" + strconv.Itoa(int(*r.Partition)), nil
	}
	var folders []string
	for _, name := range l.fields {
		_, value, err := field(r.Value, name)
		if err != nil {
			return "", err
		}
		text := "__HIVE_DEFAULT_PARTITION__" // query engines read it as null
		switch value.(type) {
		case nil:
		case string, bool, int8, int16, int32, int64:
			text = escape(convert.FormatText(nil, value))
		default:
			return "", fmt.Errorf("field %s has type %T, but folder names can only use strings, integers and booleans", name, value)
		}
		folders = append(folders, name+"="+text)
	}
	return strings.Join(folders, l.config["directory.delim"]), nil
}

// escape replaces characters that would change the path, as Hive does. Query engines decode the escape sequences.
func escape(s string) string {
	var b strings.Builder
	binary := !utf8.ValidString(s) // the names of files must be UTF-8
	for i := range len(s) {
		if c := s[i]; c < ' ' || binary && c >= utf8.RuneSelf || c == 0x7f || strings.IndexByte(`"#%'*/:=?\{[]^`, c) >= 0 {
			fmt.Fprintf(&b, "%%%02X", c)
		} else {
			b.WriteByte(c)
		}
	}
	return b.String()
}

// name returns the path of a file without the extension. id and offset are the partition and the offset of the file's
// first record. A transformation can write the records of several topics to one topic, so the file's name uses the
// original topic, id.Topic.
func (l *layout) name(topic, folder string, id connect.Partition, offset int64) string {
	file := strings.Join([]string{id.Topic, strconv.Itoa(int(id.Number)), fmt.Sprintf(l.offset, offset)}, l.config["file.delim"])
	return strings.Join([]string{l.config["topics.dir"], topic, folder, file}, l.config["directory.delim"])
}

// pathPart is either literal text or a Joda-Time pattern letter.
type pathPart struct {
	text   string
	letter byte // 0 for literal text
	width  int
}

// pathToken matches quoted text, a run of one pattern letter, or any other character.
var pathToken = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`'((?:[^']|'')*)'|y+|Y+|M+|d+|D+|H+|m+|s+|[^a-zA-Z']`)
})

// parsePath parses a pattern such as 'year'=YYYY/'month'=MM. As in Joda-Time, YYYY and yyyy are the same.
func parsePath(pattern string) ([]pathPart, error) {
	var parts []pathPart
	for rest := pattern; rest != ""; {
		found := pathToken().FindStringSubmatchIndex(rest)
		if found == nil || found[0] != 0 {
			return nil, fmt.Errorf("%q is not supported in a path; use y, M, d, D, H, m and s, and put literal text in single quotes", rest)
		}
		token := rest[:found[1]]
		rest = rest[found[1]:]
		switch {
		case token == "''":
			parts = append(parts, pathPart{text: "'"})
		case token[0] == '\'':
			parts = append(parts, pathPart{text: strings.ReplaceAll(token[1:len(token)-1], "''", "'")})
		case strings.IndexByte("yYMdDHms", token[0]) >= 0:
			parts = append(parts, pathPart{letter: token[0], width: len(token)})
		default:
			parts = append(parts, pathPart{text: token})
		}
	}
	return parts, nil
}

func (l *layout) timeFolder(t time.Time) string {
	t = l.folderStart(t)
	var b strings.Builder
	for _, p := range l.path {
		switch p.letter {
		case 0:
			b.WriteString(p.text)
		case 'y', 'Y':
			if p.width == 2 {
				b.WriteString(t.Format("06"))
			} else {
				fmt.Fprintf(&b, "%0*d", p.width, t.Year())
			}
		case 'M':
			if p.width > 2 {
				b.WriteString(t.Format([]string{"Jan", "January"}[min(p.width-3, 1)]))
			} else {
				fmt.Fprintf(&b, "%0*d", p.width, t.Month())
			}
		default:
			n := map[byte]int{'d': t.Day(), 'D': t.YearDay(), 'H': t.Hour(), 'm': t.Minute(), 's': t.Second()}[p.letter]
			fmt.Fprintf(&b, "%0*d", p.width, n)
		}
	}
	return b.String()
}

// folderStart returns the local time at which the folder for a time begins, as if it were UTC.
func (l *layout) folderStart(t time.Time) time.Time {
	_, shift := t.In(l.zone).Zone()
	local, duration := t.UnixMilli()+int64(shift)*1000, l.duration.Milliseconds()
	return time.UnixMilli(local - (local%duration+duration)%duration).UTC()
}
