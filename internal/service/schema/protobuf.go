package schema

import (
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"unicode/utf8"

	"github.com/bufbuild/protocompile/linker"
	"github.com/bufbuild/protocompile/options"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	_ "google.golang.org/protobuf/types/known/anypb" // schemas can import these files
	_ "google.golang.org/protobuf/types/known/apipb"
	_ "google.golang.org/protobuf/types/known/durationpb"
	_ "google.golang.org/protobuf/types/known/emptypb"
	_ "google.golang.org/protobuf/types/known/fieldmaskpb"
	_ "google.golang.org/protobuf/types/known/sourcecontextpb"
	_ "google.golang.org/protobuf/types/known/structpb"
	_ "google.golang.org/protobuf/types/known/timestamppb"
	_ "google.golang.org/protobuf/types/known/typepb"
	_ "google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/gregorhq/gregor/internal/base/must"
	"github.com/gregorhq/gregor/internal/service/schema/protoplan"
)

// protobufFile implements the rules interface.
type protobufFile struct {
	linker.Result
	flaws
	hasLogical func() bool // reports whether the first message can contain a logical type
	plans      atomic.Pointer[protoplan.Plans]
}

func parseProtobuf(source Source) (string, rules, error) {
	var err error
	if source.Text, err = decompile(source.Text); err != nil {
		return "", nil, err
	}
	if !utf8.ValidString(source.Text) { // protocompile would panic
		return "", nil, errors.New("the schema is not valid UTF-8")
	}
	if err := checkNesting(source.Text); err != nil {
		return "", nil, err
	}
	name := source.Name
	if name == "" {
		name = "schema.proto"
	}
	plain := func(err error) error { return errors.New(strings.TrimPrefix(err.Error(), name+":")) } // clients do not know the file name
	handler := reporter.NewHandler(nil)                                                             // returns the first error
	tree, err := parser.Parse(name, strings.NewReader(source.Text), handler)
	if err != nil {
		return "", nil, plain(err)
	}
	parsed, err := parser.ResultFromAST(tree, true, handler)
	if err != nil {
		return "", nil, plain(err)
	}
	if err := checkPrintable(parsed.FileDescriptorProto()); err != nil {
		return "", nil, err
	}
	canonical := protobufPrinter{file: parsed.FileDescriptorProto(), source: parsed}.print() // before type names are linked
	var files linker.Files
	for _, path := range parsed.FileDescriptorProto().GetDependency() {
		file, err := findImport(path, source.Imports)
		if err != nil {
			return "", nil, err
		}
		files = append(files, file)
	}
	linked, err := linker.Link(parsed, files, nil, handler)
	if err != nil {
		return "", nil, plain(err)
	}
	f := &protobufFile{Result: linked, hasLogical: sync.OnceValue(func() bool {
		return reachesLogical(linked.Messages().Get(0), map[protoreflect.FullName]bool{})
	})}
	f.plans.Store(protoplan.New(f.types()))
	if tree.Syntax == nil && tree.Edition == nil && len(tree.Decls) == 0 {
		f.note(errors.New("the schema is empty: define a message"))
	}
	return canonical, f, nil
}

// interpretOptions modifies the file. Options such as json_name change its fields, so earlier plans no longer apply.
func (f *protobufFile) interpretOptions() error {
	_, err := options.InterpretOptionsLenient(f.Result)
	f.plans.Store(protoplan.New(f.types()))
	return err
}

func (f *protobufFile) normal() string {
	return protobufPrinter{f.FileDescriptorProto(), f, true}.print()
}

// decompile converts a base64-encoded descriptor back to Protobuf source. Python and JavaScript clients send
// descriptors because they do not have the source. Any other text is returned unchanged.
func decompile(text string) (string, error) {
	compiled, err := base64.StdEncoding.DecodeString(text)
	file := new(descriptorpb.FileDescriptorProto)
	if err != nil || len(compiled) == 0 || proto.Unmarshal(compiled, file) != nil {
		return text, nil
	}
	if err := checkPrintable(file); err != nil {
		return "", err
	}
	return protobufPrinter{file: file}.print(), nil
}

// checkPrintable returns an error if a file breaks a rule that protobufPrinter relies on. The linker checks these rules
// too, but it runs after the printer.
func checkPrintable(file *descriptorpb.FileDescriptorProto) error {
	budget := maxPrinted
	return checkMessage(&descriptorpb.DescriptorProto{NestedType: file.MessageType, Extension: file.Extension}, 0, &budget)
}

// maxPrinted limits the work that protobufPrinter does, measured in bytes of descriptors. The size of a message is
// counted once for each level of nesting, because the printer indents it that often. The size of a map entry is counted
// once for each field that uses it.
const maxPrinted = 8 * MaxBytes

func checkMessage(m *descriptorpb.DescriptorProto, depth int, budget *int) error {
	if depth > maxDepth {
		return fmt.Errorf("%w: it has more than %d levels", ErrTooLarge, maxDepth)
	}
	if m.GetOptions().GetMapEntry() && len(m.Field) != 2 {
		return fmt.Errorf("map entry %q must have exactly two fields", m.GetName())
	}
	*budget -= proto.Size(m)
	groups, nested := map[string]bool{}, byName(m.NestedType)
	for _, f := range slices.Concat(m.Field, m.Extension) {
		if entry := nested[simple(f.GetTypeName())]; entry.GetOptions().GetMapEntry() && *budget >= 0 {
			*budget -= proto.Size(entry)
		}
		if i := int(f.GetOneofIndex()); f.OneofIndex != nil && (i < 0 || i >= len(m.OneofDecl)) {
			return fmt.Errorf("field %q belongs to a oneof that does not exist", f.GetName())
		}
		// The printer prints a group's definition at each field that uses it. If two fields shared a group at every
		// level of nesting, the text would grow exponentially.
		if name := simple(f.GetTypeName()); f.GetType() == descriptorpb.FieldDescriptorProto_TYPE_GROUP {
			if groups[name] {
				return fmt.Errorf("group %q is declared twice", name)
			}
			groups[name] = true
		}
	}
	if *budget < 0 {
		return fmt.Errorf("%w: its source would be too long", ErrTooLarge)
	}
	for _, inner := range m.NestedType {
		if err := checkMessage(inner, depth+1, budget); err != nil {
			return err
		}
	}
	return nil
}

// Compile returns a Protobuf schema as a base64-encoded descriptor, for clients that cannot parse Protobuf source. Like
// Protobuf, it modifies the schema.
func (s *Schema) Compile() (string, error) {
	file, ok := s.rules.(*protobufFile)
	if !ok {
		return "", errors.New("only Protobuf schemas can be compiled")
	}
	if err := file.interpretOptions(); err != nil {
		return "", err
	}
	compiled, err := proto.Marshal(file.FileDescriptorProto())
	return base64.StdEncoding.EncodeToString(compiled), err
}

func findImport(path string, imports []*Schema) (linker.File, error) {
	for _, i := range imports {
		if i.name == path {
			return i.rules.(*protobufFile).Result, nil
		}
	}
	if strings.HasPrefix(path, "google/protobuf/") {
		if file, err := protoregistry.GlobalFiles.FindFileByPath(path); err == nil {
			return linker.NewFileRecursive(file)
		}
	} else if file := wellKnown()[path]; file != nil {
		return file, nil
	}
	return nil, fmt.Errorf("unknown import %q: add a reference with this name", path)
}

// checkNesting limits the bracket nesting depth, because the parser is recursive. It skips comments and strings.
func checkNesting(source string) error {
	depth := 0
	for i := 0; i < len(source); i++ {
		switch c := source[i]; c {
		case '{', '[', '<', '(':
			if depth++; depth > maxDepth {
				return fmt.Errorf("%w: it has more than %d levels", ErrTooLarge, maxDepth)
			}
		case '}', ']', '>', ')':
			depth--
		case '"', '\'':
			for i++; i < len(source) && source[i] != c && source[i] != '\n'; i++ {
				if source[i] == '\\' {
					i++
				}
			}
		case '/':
			end := "\n"
			if strings.HasPrefix(source[i:], "/*") {
				end = "*/"
			} else if !strings.HasPrefix(source[i:], "//") {
				continue
			}
			n := strings.Index(source[i+2:], end)
			if n < 0 {
				return nil
			}
			i += 1 + n + len(end)
		}
	}
	return nil
}

// known caches the parsed files that wellKnown returns.
var known struct {
	once  sync.Once
	files map[string]linker.File
}

// wellKnown returns the files that schemas can import without a reference, in addition to those that ship with
// Protobuf. Each file is parsed only once. If there were two copies of a file, the linker would treat their types as
// distinct types with the same name.
func wellKnown() map[string]linker.File {
	known.once.Do(func() {
		known.files = map[string]linker.File{}
		for _, f := range wellKnownFiles {
			path := f.dir + "/" + f.name + ".proto"
			_, file, err := parseProtobuf(Source{Name: path, Text: "syntax = \"proto3\"; package " + strings.ReplaceAll(f.dir, "/", ".") + "; " + f.body})
			must.NoError(err, path)
			known.files[path] = file.(*protobufFile).Result
		}
	})
	return known.files
}

var wellKnownFiles = []struct{ dir, name, body string }{
	{"google/type", "calendar_period", "enum CalendarPeriod { CALENDAR_PERIOD_UNSPECIFIED = 0; DAY = 1; WEEK = 2; FORTNIGHT = 3; MONTH = 4; QUARTER = 5; HALF = 6; YEAR = 7; }"},
	{"google/type", "color", `import "google/protobuf/wrappers.proto"; message Color { float red = 1; float green = 2; float blue = 3; google.protobuf.FloatValue alpha = 4; }`},
	{"google/type", "date", "message Date { int32 year = 1; int32 month = 2; int32 day = 3; }"},
	{"google/type", "datetime", `import "google/protobuf/duration.proto"; message DateTime { int32 year = 1; int32 month = 2; int32 day = 3; int32 hours = 4; int32 minutes = 5;
		int32 seconds = 6; int32 nanos = 7; oneof time_offset { google.protobuf.Duration utc_offset = 8; TimeZone time_zone = 9; } }
		message TimeZone { string id = 1; string version = 2; }`},
	{"google/type", "dayofweek", "enum DayOfWeek { DAY_OF_WEEK_UNSPECIFIED = 0; MONDAY = 1; TUESDAY = 2; WEDNESDAY = 3; THURSDAY = 4; FRIDAY = 5; SATURDAY = 6; SUNDAY = 7; }"},
	{"google/type", "decimal", "message Decimal { string value = 1; }"},
	{"google/type", "expr", "message Expr { string expression = 1; string title = 2; string description = 3; string location = 4; }"},
	{"google/type", "fraction", "message Fraction { int64 numerator = 1; int64 denominator = 2; }"},
	{"google/type", "interval", `import "google/protobuf/timestamp.proto"; message Interval { google.protobuf.Timestamp start_time = 1; google.protobuf.Timestamp end_time = 2; }`},
	{"google/type", "latlng", "message LatLng { double latitude = 1; double longitude = 2; }"},
	{"google/type", "localized_text", "message LocalizedText { string text = 1; string language_code = 2; }"},
	{"google/type", "money", "message Money { string currency_code = 1; int64 units = 2; int32 nanos = 3; }"},
	{"google/type", "month", `enum Month { MONTH_UNSPECIFIED = 0; JANUARY = 1; FEBRUARY = 2; MARCH = 3; APRIL = 4; MAY = 5; JUNE = 6; JULY = 7; AUGUST = 8; SEPTEMBER = 9;
		OCTOBER = 10; NOVEMBER = 11; DECEMBER = 12; }`},
	{"google/type", "phone_number", `message PhoneNumber { message ShortCode { string region_code = 1; string number = 2; }
		oneof kind { string e164_number = 1; ShortCode short_code = 2; } string extension = 3; }`},
	{"google/type", "postal_address", `message PostalAddress { int32 revision = 1; string region_code = 2; string language_code = 3; string postal_code = 4; string sorting_code = 5;
		string administrative_area = 6; string locality = 7; string sublocality = 8; repeated string address_lines = 9; repeated string recipients = 10; string organization = 11; }`},
	{"google/type", "quaternion", "message Quaternion { double x = 1; double y = 2; double z = 3; double w = 4; }"},
	{"google/type", "timeofday", "message TimeOfDay { int32 hours = 1; int32 minutes = 2; int32 seconds = 3; int32 nanos = 4; }"},
	{"confluent/type", "decimal", "message Decimal { bytes value = 1; uint32 precision = 2; int32 scale = 3; }"},
	{"confluent", "meta", `import "google/protobuf/descriptor.proto"; message Meta { string doc = 1; map<string, string> params = 2; repeated string tags = 3; }
		extend google.protobuf.FileOptions { Meta file_meta = 1088; } extend google.protobuf.MessageOptions { Meta message_meta = 1088; }
		extend google.protobuf.FieldOptions { Meta field_meta = 1088; } extend google.protobuf.EnumOptions { Meta enum_meta = 1088; }
		extend google.protobuf.EnumValueOptions { Meta enum_value_meta = 1088; }`},
}
