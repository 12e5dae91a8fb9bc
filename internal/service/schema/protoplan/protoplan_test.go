package protoplan_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/bufbuild/protocompile/linker"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/internal/service/schema/protoplan"
)

var (
	seeds     = flag.Uint64("seeds", 200, "the number of schemas that TestMessagesDecodeAsInTheLibrary generates")
	firstSeed = flag.Uint64("seed", 1, "the seed of the first schema")
)

// judge compares plans with the library, for one schema.
type judge struct {
	file     protoreflect.FileDescriptor
	resolver protoplan.Resolver
	plans    *protoplan.Plans
}

func newJudge(t testing.TB, text string) judge {
	t.Helper()
	s, err := schema.Parse(schema.Source{Format: schema.Protobuf, Text: text})
	if err != nil {
		t.Fatalf("%v in\n%s", err, text)
	}
	file, err := s.Protobuf()
	if err != nil {
		t.Fatal(err)
	}
	resolver := linker.ResolverFromFile(file.(linker.File))
	return judge{file, resolver, protoplan.New(resolver)}
}

var errPanic = errors.New("the library panics")

// catchKeyPanic recovers from the library's panic for the data of TestKeyOfAnotherWireTypeIsSkipped.
func catchKeyPanic(err *error) {
	if r := recover(); r != nil && strings.Contains(fmt.Sprint(r), "to map key") {
		*err = errPanic
	} else if r != nil {
		panic(r)
	}
}

func (j judge) unmarshal(m protoreflect.MessageDescriptor, data []byte, maxDepth int) (message *dynamicpb.Message, err error) {
	defer catchKeyPanic(&err)
	message = dynamicpb.NewMessage(m)
	return message, proto.UnmarshalOptions{RecursionLimit: maxDepth, Resolver: j.resolver}.Unmarshal(data, message)
}

func (j judge) marshal(message proto.Message, names protoplan.Names) (_ []byte, err error) {
	defer catchKeyPanic(&err)
	text, err := protojson.MarshalOptions{Resolver: j.resolver, UseProtoNames: names == protoplan.ProtoNames}.Marshal(message)
	if err != nil {
		return nil, err
	}
	var compact bytes.Buffer
	err = json.Compact(&compact, text)
	return compact.Bytes(), err
}

// errorText leaves out what the library varies at random: a space, and which of several required fields it misses.
func errorText(err error) string {
	text := strings.ReplaceAll(fmt.Sprint(err), "\u00a0", " ")
	if strings.HasPrefix(text, "proto: required field") {
		return "proto: required field"
	}
	return text
}

// check returns the outcome on which both agree: "valid", or the error of decoding or of JSON.
func (j judge) check(m protoreflect.MessageDescriptor, data []byte, maxDepth int) (outcome string, difference error) {
	tree, err := j.plans.Of(m).Decode(data, maxDepth)
	if err == nil {
		defer tree.Release()
	}
	message, wantErr := j.unmarshal(m, data, maxDepth)
	switch {
	case wantErr == errPanic:
		return errPanic.Error(), nil
	case errorText(err) != errorText(wantErr):
		return "", fmt.Errorf("got the error %v, want %v", err, wantErr)
	case err != nil:
		return errorText(err), nil
	}
	if err := compareMessage(tree, tree.Root, message); err != nil {
		return "", err
	}
	for _, names := range []protoplan.Names{protoplan.JSONNames, protoplan.ProtoNames} {
		got, err := tree.JSON(tree.Root, names)
		want, wantErr := j.marshal(message, names)
		switch {
		case wantErr == errPanic:
			return errPanic.Error(), nil
		case errorText(err) != errorText(wantErr) || !bytes.Equal(got, want):
			return "", fmt.Errorf("got %s (%v), want %s (%v)", got, err, want, wantErr)
		case err != nil:
			return "JSON: " + errorText(err), nil
		}
	}
	return "valid", nil
}

func compareMessage(tree *protoplan.Tree, got protoplan.Message, want protoreflect.Message) error {
	var unknown, wantUnknown []protowire.Number
	for _, v := range got.Unknown() {
		unknown = append(unknown, v.Number())
	}
	for rest := want.GetUnknown(); len(rest) > 0; {
		number, _, size := protowire.ConsumeField(rest)
		wantUnknown, rest = append(wantUnknown, number), rest[size:]
	}
	if !slices.Equal(unknown, wantUnknown) {
		return fmt.Errorf("got the unknown fields %v, want %v", unknown, wantUnknown)
	}
	for i := range got.Plan.Fields { // the JSON shows extensions
		f := &got.Plan.Fields[i]
		if err := compareField(tree, f, got.Cut(f), want); err != nil {
			return fmt.Errorf("%s: %w", f.Descriptor.Name(), err)
		}
	}
	return nil
}

func compareField(tree *protoplan.Tree, f *protoplan.Field, got []protoplan.Value, message protoreflect.Message) (err error) {
	switch want := message.Get(f.Descriptor); {
	case f.IsList && len(got) == want.List().Len():
		for i, v := range got {
			err = errors.Join(err, compareValue(tree, v, want.List().Get(i)))
		}
		return err
	case f.IsMap && len(got) == want.Map().Len():
		for _, v := range got {
			entry := tree.Message(v).Values
			key := protoreflect.ValueOf(tree.Scalar(entry[0])).MapKey()
			if !want.Map().Has(key) {
				return fmt.Errorf("got the key %v", key)
			}
			err = errors.Join(err, compareValue(tree, entry[1], want.Map().Get(key)))
		}
		return err
	case f.IsList, f.IsMap, len(got) > 1, f.HasPresence && (len(got) == 1) != message.Has(f.Descriptor):
		return fmt.Errorf("got %d values", len(got))
	case len(got) == 1:
		return compareValue(tree, got[0], want)
	case f.Message == nil:
		return compareScalar(f.Default, want)
	}
	return nil
}

func compareValue(tree *protoplan.Tree, got protoplan.Value, want protoreflect.Value) error {
	if got.Field.Message != nil {
		return compareMessage(tree, tree.Message(got), want.Message())
	}
	return compareScalar(tree.Scalar(got), want)
}

// compareScalar tells -0 from 0, and nil from empty bytes.
func compareScalar(got any, want protoreflect.Value) error {
	if fmt.Sprintf("%T %#[1]v", got) != fmt.Sprintf("%T %#[1]v", want.Interface()) {
		return fmt.Errorf("got %T %#[1]v, want %T %#[2]v", got, want.Interface())
	}
	return nil
}

func TestMessagesDecodeAsInTheLibrary(t *testing.T) {
	const records = 60
	outcomes := map[string]int{}
	for seed := *firstSeed; seed < *firstSeed+*seeds; seed++ {
		g := newGenerator(seed)
		text := g.schema()
		j := newJudge(t, text)
		g.file = j.file
		for range records {
			m := j.file.Messages().Get(g.IntN(messageTypes))
			data, maxDepth := g.record(m), pick(g, 1+g.IntN(6), 100, 100, 100)
			outcome, err := j.check(m, data, maxDepth)
			if err != nil {
				t.Fatalf("seed %d: %s with at most %d levels: %v\ndata: %x\n%s", seed, m.Name(), maxDepth, err, data, text)
			}
			outcomes[outcome]++
		}
	}
	// The generator must reach each kind of outcome.
	for _, kind := range []string{"valid", "wire-format", "recursion", "required", "proto: field", "JSON: proto: field", "Timestamp",
		"Duration", "FieldMask", "Value", "unable to resolve", "unable to unmarshal"} {
		n := 0
		for outcome, count := range outcomes {
			if outcome == kind || kind != "valid" && strings.Contains(outcome, kind) {
				n += count
			}
		}
		t.Logf("%s: %d", kind, n)
		if n == 0 && *seeds >= 200 {
			t.Errorf("no record has the outcome %q", kind)
		}
	}
}

// nested returns levels of length-delimited fields with a number, around some content.
func nested(levels int, number protowire.Number, content string) []byte {
	reversed := []byte(content)
	slices.Reverse(reversed)
	for range levels {
		head := protowire.AppendVarint(protowire.AppendTag(nil, number, protowire.BytesType), uint64(len(reversed)))
		slices.Reverse(head)
		reversed = append(reversed, head...)
	}
	slices.Reverse(reversed)
	return reversed
}

const recursive = `syntax = "proto2"; import "google/protobuf/any.proto";
	message M { optional M one = 1; repeated M many = 2; optional google.protobuf.Any any = 3; map<int32, int32> map = 4; }`

func TestDeepMessages(t *testing.T) {
	const limit = protowire.DefaultRecursionLimit
	j := newJudge(t, recursive)
	groups := func(n int) []byte { return []byte(strings.Repeat("\x2b", n) + strings.Repeat("\x2c", n)) }
	for name, c := range map[string]struct {
		data []byte
		want string
	}{
		"at the limit":            {nested(limit-1, 1, ""), "valid"},
		"over the limit":          {nested(limit, 1, ""), "recursion"},
		"an entry over the limit": {nested(limit-1, 1, "\x22\x00"), "recursion"},
		"merged at each level":    {append(nested(limit-1, 1, ""), nested(limit-2, 1, "\x22\x00")...), "valid"},
		"unknown groups":          {groups(limit + 1), "valid"},
		"too many unknown groups": {groups(limit + 2), "wire-format"},
	} {
		if got, err := j.check(j.file.Messages().Get(0), c.data, limit); err != nil || !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q (%.200v), want %q", name, got, err, c.want)
		}
	}
}

// shown returns the JSON of a file's first message.
func (j judge) shown(data []byte) (string, error) {
	tree, err := j.plans.Of(j.file.Messages().Get(0)).Decode(data, protowire.DefaultRecursionLimit)
	if err != nil {
		return "", err
	}
	defer tree.Release()
	text, err := tree.JSON(tree.Root, protoplan.JSONNames)
	return string(text), err
}

func TestJSONHasTheDepthLimitOfPackageJSON(t *testing.T) {
	j := newJudge(t, recursive)
	for _, c := range []struct {
		content string
		isValid bool
	}{{"\x0a\x00", true}, {"\x12\x00", false}} {
		data := nested(4999, 2, c.content) // each level is an array and an object
		message, _ := j.unmarshal(j.file.Messages().Get(0), data, protowire.DefaultRecursionLimit)
		_, wantErr := j.marshal(message, protoplan.JSONNames)
		if _, err := j.shown(data); (err == nil) != c.isValid || (wantErr == nil) != c.isValid {
			t.Errorf("%q: got the error %v, and from the library %v", c.content, err, wantErr)
		}
	}
}

func TestKeyOfAnotherWireTypeIsSkipped(t *testing.T) {
	got, err := newJudge(t, recursive).shown([]byte("\x22\x06\x08\x07\x0a\x00\x10\x01"))
	if want := `{"map":{"7":1}}`; got != want || err != nil {
		t.Errorf("got %s (%v), want %s", got, err, want)
	}
}

// TestRedefinedWellKnownTypes needs only that nothing panics, as the library does for most of these.
func TestRedefinedWellKnownTypes(t *testing.T) {
	for _, name := range knownTypes {
		for _, fields := range []string{"", "int64 a = 1; double b = 2;", "string a = 1; string b = 2;", "T a = 1;",
			"repeated T a = 1; T b = 2;", "map<bool, T> a = 1;", "repeated fixed64 a = 1;"} {
			text := `syntax = "proto3"; package google.protobuf; message T {` + fields + "}"
			j, g := newJudge(t, strings.ReplaceAll(text, "T ", name+" ")+"message T {}"), newGenerator(1)
			g.file = j.file
			for range 20 {
				g.faults, g.budget = math.MaxInt, 20
				if got, err := j.shown(g.fieldsOf(j.file.Messages().Get(0), 3)); err == nil && !json.Valid([]byte(got)) {
					t.Errorf("%s { %s }: got %s", name, fields, got)
				}
			}
		}
	}
}

// TestGrowthOfWideMessages checks that memory follows the data, and not the number of fields in its types.
func TestGrowthOfWideMessages(t *testing.T) {
	var fields strings.Builder
	for i := range 2000 {
		fmt.Fprintf(&fields, "int32 f%d = %[1]d;", i+1)
	}
	j := newJudge(t, `syntax = "proto3"; message M { repeated W w = 1; } message W {`+fields.String()+"}")
	plan, data := j.plans.Of(j.file.Messages().Get(0)), bytes.Repeat([]byte("\x0a\x00"), 100_000)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, err := plan.Decode(data, 2)
	runtime.ReadMemStats(&after)
	if used := int(after.TotalAlloc - before.TotalAlloc); err != nil || used > 200*len(data) {
		t.Errorf("%d bytes of data need %d bytes of memory (%v)", len(data), used, err)
	}
}

func BenchmarkJSON(b *testing.B) {
	j := newJudge(b, `syntax = "proto3"; import "google/protobuf/timestamp.proto"; message Order { int64 id = 1; string user = 2;
		google.protobuf.Timestamp made = 3; repeated Line lines = 4; map<string, string> tags = 5; }
		message Line { string item = 1; int32 count = 2; double price = 3; }`)
	m := j.file.Messages().Get(0)
	message := dynamicpb.NewMessage(m)
	if err := protojson.Unmarshal([]byte(`{"id":"81723","user":"user4711","made":"2027-01-31T10:00:00.123Z","tags":{"a":"x","b":"y"},
		"lines":[{"item":"tea","count":2,"price":3.5},{"item":"milk","count":1,"price":1.19}]}`), message); err != nil {
		b.Fatal(err)
	}
	data, _ := proto.MarshalOptions{Deterministic: true}.Marshal(message)
	b.Run("plan", func(b *testing.B) {
		for b.Loop() {
			_, _ = j.shown(data)
		}
	})
	b.Run("library", func(b *testing.B) {
		for b.Loop() {
			message, _ := j.unmarshal(m, data, 100)
			_, _ = j.marshal(message, protoplan.JSONNames)
		}
	})
}
