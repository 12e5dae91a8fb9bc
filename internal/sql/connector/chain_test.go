package connector_test

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math/big"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/gregorhq/gregor/internal/service/schema"
)

var (
	chainCount = flag.Int("chains", 10, "how many generated chains of schemas to compare with a reference library")
	chainSeed  = flag.Uint64("chain-seed", 1, "the seed of the first chain")
)

// reference returns JSON for data that one schema has written and another reads. Bytes are base64, floats have their shortest digits,
// and the value of a union with several types is {"branch": INDEX, "value": VALUE}.
type reference func(writer, reader string, data []byte) (string, error)

func TestProtobufIsReadAsItsLibraryDoes(t *testing.T) {
	t.Parallel()
	messages := map[string]protoreflect.MessageDescriptor{}
	compareChains(t, schema.Protobuf, func(_, reader string, data []byte) (string, error) {
		if messages[reader] == nil {
			parsed, err := schema.Parse(schema.Source{Format: schema.Protobuf, Text: reader, Name: "chain.proto"})
			if err != nil {
				return "", err
			}
			file, err := parsed.Protobuf()
			if err == nil {
				file, err = protodesc.NewFile(protodesc.ToFileDescriptorProto(file), nil)
			}
			if err != nil {
				return "", err
			}
			messages[reader] = file.Messages().Get(0)
		}
		message := dynamicpb.NewMessage(messages[reader])
		if err := proto.Unmarshal(data[1:], message); err != nil { // after the path to the first message
			return "", err
		}
		text, err := json.Marshal(messageFields(message))
		return string(text), err
	})
}

func messageFields(message protoreflect.Message) map[string]any {
	object, fields := map[string]any{}, message.Descriptor().Fields()
	for i := range fields.Len() {
		switch f, name := fields.Get(i), string(fields.Get(i).Name()); {
		case f.IsList():
			list, items := message.Get(f).List(), []any{}
			for j := range list.Len() {
				items = append(items, singleValue(f, list.Get(j)))
			}
			object[name] = items
		case f.IsMap():
			entries := map[string]any{}
			for key, v := range message.Get(f).Map().Range {
				entries[key.String()] = singleValue(f.MapValue(), v)
			}
			object[name] = entries
		case message.Has(f) || f.HasDefault() || !f.HasPresence():
			object[name] = singleValue(f, message.Get(f))
		}
	}
	return object
}

func singleValue(f protoreflect.FieldDescriptor, v protoreflect.Value) any {
	switch f.Kind() {
	case protoreflect.MessageKind:
		return messageFields(v.Message())
	case protoreflect.BytesKind:
		return base64.StdEncoding.EncodeToString(v.Bytes())
	case protoreflect.EnumKind:
		if symbol := f.Enum().Values().ByNumber(v.Enum()); symbol != nil {
			return symbol.Name()
		}
		return fmt.Sprint(v.Enum())
	}
	return v.Interface()
}

// chainRun is a chain with its topic and its continuous query.
type chainRun struct {
	*chain
	*site
	topic   string
	padding int // copies of the first and the last record, which keep the versions between them out of the sample
	records []chainRecord
}

type chainRecord struct {
	version     int
	latest, own any // what the reference reads with the latest schema, and with the one that was the latest when it was written
}

// compareChains runs chains in batches that share a broker and a worker.
func compareChains(t *testing.T, format schema.Format, read reference) {
	const batch, batchesPerSite = 10, 5
	var followed, named int
	for first := 0; first < *chainCount; first += batch * batchesPerSite {
		t.Run(fmt.Sprint("from", *chainSeed+uint64(first)), func(t *testing.T) {
			s := newSite(t)
			for next := first; next < min(first+batch*batchesPerSite, *chainCount); next += batch {
				var runs []*chainRun
				for i := next; i < min(next+batch, *chainCount); i++ {
					runs = append(runs, startChain(s, format, *chainSeed+uint64(i), read))
				}
				for _, r := range runs {
					r.report("one-off", r.checkOneOff())
					if r.awaitContinuous() {
						followed++
					} else {
						named++
					}
					s.run("DROP QUERY " + r.topic + "_out")
				}
			}
		})
	}
	t.Logf("%d continuous queries ran to their ends, and %d stopped at a column that they named", followed, named)
}

func startChain(s *site, format schema.Format, seed uint64, read reference) *chainRun {
	const recordsPerVersion, halfSample = 3, 5000
	r := &chainRun{chain: newChain(format, seed), site: s, topic: fmt.Sprint("chain", seed)}
	if seed%25 == 0 {
		r.padding = halfSample
	}
	s.createTopic(r.topic, 1, "delete")
	for version, root := range r.versions {
		text := sr.Schema{Schema: r.text(version)}
		s.must(text.Type.UnmarshalText([]byte(format)))
		stored, err := s.registry.CreateSchema(s.Context(), fmt.Sprint(r.topic, "-", version), text)
		s.must(err)
		parsed, err := schema.Parse(schema.Source{Format: format, Text: text.Schema})
		s.must(err)
		var records []kgo.Record
		for range recordsPerVersion {
			data := r.newRecordOf(parsed, version, read)
			key := fmt.Append(nil, "r", len(r.records)-1)
			records = append(records, kgo.Record{Topic: r.topic, Key: key, Value: append(schema.AppendID(nil, stored.ID), data...)})
		}
		if version == 0 || version == chainLength-1 {
			records = append(records, slices.Repeat([]kgo.Record{{Topic: r.topic, Value: records[0].Value}}, r.padding)...)
		}
		if s.produce(records...); version == 0 {
			s.run("CREATE TABLE " + r.topic + "_out WITH ('format' = 'json') AS " + r.selection(root))
		}
	}
	return r
}

func (r *chainRun) newRecordOf(parsed *schema.Schema, version int, read reference) []byte {
	text, err := json.Marshal(r.value(r.Rand, r.versions[version], false))
	r.must(err)
	data, err := parsed.Encode(text, schema.Standard)
	r.must(err)
	if r.format == schema.Protobuf && r.IntN(4) == 0 {
		data = protowire.AppendVarint(protowire.AppendTag(data, 10_000, protowire.VarintType), 1) // an unknown field
	}
	readWith := func(reader int) any {
		text, err := read(r.text(version), r.text(reader), data)
		r.must(err)
		return r.parse(text)
	}
	r.records = append(r.records, chainRecord{version, readWith(chainLength - 1), readWith(version)})
	return data
}

func (r *chainRun) parse(text string) (v any) {
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber()
	r.must(d.Decode(&v))
	return v
}

func (r *chainRun) selection(root *chainType) string {
	columns := []string{"_key AS k"}
	for _, f := range root.Fields {
		columns = append(columns, f.Names[0])
	}
	return "SELECT " + strings.Join(columns, ", ") + " FROM " + r.topic + " WHERE _key IS NOT NULL"
}

func (r *chainRun) report(mode string, err error) {
	if err != nil {
		r.Errorf("%s, %s: %v\nfirst schema: %s\nlatest schema: %s", r.topic, mode, err, r.text(0), r.text(chainLength-1))
	}
}

// eachRow calls check with each row and its record.
func (r *chainRun) eachRow(rows []string, check func(row any, of chainRecord) error) error {
	if len(rows) != len(r.records) {
		return fmt.Errorf("got %d rows, want %d", len(rows), len(r.records))
	}
	for _, text := range rows {
		row := r.parse(text).(map[string]any)
		i, err := strconv.Atoi(strings.TrimPrefix(row["k"].(string), "r"))
		if err = cmp.Or(err, check(row, r.records[i])); err != nil {
			return fmt.Errorf("a record of version %d: %w", r.records[i].version+1, err)
		}
	}
	return nil
}

func (r *chainRun) checkOneOff() error {
	latest := r.versions[chainLength-1]
	o := r.try(r.selection(latest))
	if o.err != nil && r.padding > 0 && r.retypesWhatItDrops() && strings.Contains(o.err.Error(), "the column f") {
		r.Logf("%s stops at a field that only unsampled schemas give its type: %v", r.topic, o.err)
		return nil
	} else if o.err != nil {
		return o.err
	}
	return errors.Join(r.checkWarnings(append(o.warnings, o.notices...)), r.eachRow(o.rows, func(row any, of chainRecord) error {
		return chainComparison{}.same(row, of.latest, latest, latest, "")
	}))
}

// retypesWhatItDrops reports whether a field of the first version gets another type, and is then dropped. A ROW still has that field.
func (c *chain) retypesWhatItDrops() bool {
	var kinds [chainLength]map[int]string // of the fields, by their ids
	for i, root := range c.versions {
		kinds[i] = map[int]string{}
		root.walk(func(t *chainType) {
			for _, f := range t.Fields {
				kinds[i][f.ID] = fmt.Sprint(kindsIn(f))
			}
		})
	}
	for id, first := range kinds[0] {
		isRetyped := slices.ContainsFunc(kinds[:], func(later map[int]string) bool { return later[id] != "" && later[id] != first })
		if c.retypes && isRetyped && kinds[chainLength-1][id] == "" {
			return true
		}
	}
	return false
}

func kindsIn(f *chainField) (kinds []string) {
	f.Type.walk(func(t *chainType) { kinds = append(kinds, t.Kind) })
	return kinds
}

var droppedField = regexp.MustCompile(`has dropped the column (?:\S+\.)?f(\d+)`)

// checkWarnings allows only those about renames, and about fields that are really gone.
func (r *chainRun) checkWarnings(warnings []string) error {
	for _, warning := range warnings {
		isRight := strings.Contains(warning, "under a new name") || strings.Contains(warning, "has renamed a symbol")
		if found := droppedField.FindStringSubmatch(warning); found != nil {
			id, _ := strconv.Atoi(found[1])
			isRight = true
			r.versions[chainLength-1].walk(func(t *chainType) { isRight = isRight && t.field(id) == nil })
		}
		if !isRight {
			return fmt.Errorf("unexpected warning: %s", warning)
		}
	}
	return nil
}

// isOfTask reports whether a note says nothing about schemas.
func isOfTask(note string) bool { return strings.HasPrefix(note, "the task ") }

// awaitContinuous reports whether the query has followed all changes.
func (r *chainRun) awaitContinuous() bool {
	for began := time.Now(); ; time.Sleep(50 * time.Millisecond) {
		p := r.progressOf(r.topic + "_out")
		if p.failure != "" {
			r.report("continuous", r.checkFailure(p.failure))
			return false
		}
		err := errors.New("the query has not read all its input")
		if p.isAtEnd && p.Read >= int64(len(r.records)+2*r.padding) {
			err = r.checkContinuous(append(p.Warnings, slices.DeleteFunc(p.Notes, isOfTask)...))
		}
		if err == nil || time.Since(began) > *patience {
			r.report("continuous", err)
			return true
		}
	}
}

// checkFailure allows a query to stop at a column in which a type has changed.
func (r *chainRun) checkFailure(failure string) error {
	for _, f := range r.versions[0].Fields {
		isChanged := slices.ContainsFunc(r.versions, func(root *chainType) bool {
			return root.field(f.ID) != nil && !slices.Equal(kindsIn(f), kindsIn(root.field(f.ID)))
		})
		if r.retypes && isChanged && regexp.MustCompile(`the column `+f.Names[0]+`\b`).MatchString(failure) {
			return nil
		}
	}
	return errors.New(failure)
}

// checkContinuous accepts each record as the latest schema reads it. The query cannot foresee a default or a narrower type, so it may
// also have read it with the schema that was the latest at the time.
func (r *chainRun) checkContinuous(warnings []string) error {
	all := strings.Join(warnings, "\n")
	return errors.Join(r.checkWarnings(warnings), r.eachRow(r.values(r.topic+"_out", false), func(row any, of chainRecord) error {
		if (chainComparison{warnings: all}).same(row, of.latest, r.versions[0], r.versions[chainLength-1], "") == nil {
			return nil
		}
		return chainComparison{warnings: all}.same(row, of.own, r.versions[0], r.versions[of.version], "")
	}))
}

type chainComparison struct{ warnings string }

// same compares what SQL has for a type of the query with what the reference has for the reader's version of it.
func (c chainComparison) same(got, want any, column, reader *chainType, path string) error {
	differs := fmt.Errorf("%s is %v, want %v", path, got, want)
	gotObject, _ := got.(map[string]any)
	wantObject, _ := want.(map[string]any)
	gotList, _ := got.([]any)
	wantList, _ := want.([]any)
	var errs []error
	switch {
	case got == nil || want == nil:
		if got != nil || want != nil {
			return differs
		}
	case column.Kind == "record":
		for _, f := range column.Fields {
			errs = append(errs, c.sameField(gotObject[f.Names[0]], wantObject, f, reader.field(f.ID), path))
		}
	case column.Kind == "union":
		i, _ := wantObject["branch"].(json.Number).Int64()
		return c.same(got, wantObject["value"], column.Parts[i], reader.Parts[i], path)
	case column.Parts != nil && (len(gotList) != len(wantList) || len(gotObject) != len(wantObject)):
		return differs
	case column.Parts != nil:
		for i := range wantList {
			errs = append(errs, c.same(gotList[i], wantList[i], column.Parts[0], reader.Parts[0], path))
		}
		for key := range wantObject {
			errs = append(errs, c.same(gotObject[key], wantObject[key], column.Parts[0], reader.Parts[0], path))
		}
	case comparableText(got, column.Kind) != comparableText(want, reader.Kind) && !c.isRenamedSymbol(got, want, column, reader, path):
		return differs
	}
	return errors.Join(errs...)
}

func (c chainComparison) sameField(got any, want map[string]any, column, reader *chainField, parent string) error {
	path := strings.TrimPrefix(parent+"."+column.Names[0], ".")
	switch {
	case reader != nil:
		return c.same(got, want[reader.Names[0]], column.Type, reader.Type, path)
	case got != nil || !strings.Contains(c.warnings, "has dropped the column "+path+","):
		return fmt.Errorf("%s was dropped, but is %v, with the warnings %q", path, got, c.warnings)
	}
	return nil
}

func (c chainComparison) isRenamedSymbol(got, want any, column, reader *chainType, path string) bool {
	number := slices.Index(reader.Symbols, fmt.Sprint(want))
	isSameNumber := number >= 0 && slices.Index(column.Symbols, fmt.Sprint(got)) == number
	return isSameNumber && strings.Contains(c.warnings, "has renamed a symbol of the column "+path+",")
}

// comparableText returns the same text for the same bytes or the same number.
func comparableText(v any, kind string) string {
	number, isNumber := v.(json.Number)
	switch {
	case kind == "bytes":
		decoded, err := base64.StdEncoding.DecodeString(fmt.Sprint(v))
		return fmt.Sprintf("%q %v", decoded, err)
	case kind == "string":
		return fmt.Sprintf("%q %v", v, nil)
	case isNumber:
		exact, _ := new(big.Rat).SetString(string(number))
		return exact.RatString()
	}
	return fmt.Sprintf("%#v", v)
}
