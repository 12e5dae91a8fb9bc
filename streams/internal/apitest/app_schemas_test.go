package streams_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/shopspring/decimal"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
	"github.com/gregorhq/gregor/streams/serde/avro"
	"github.com/gregorhq/gregor/streams/serde/jsonschema"
	"github.com/gregorhq/gregor/streams/serde/protobuf"
	"github.com/gregorhq/gregor/streams/serde/registry"
	"github.com/gregorhq/gregor/streams/serde/registrytest"
)

type (
	withN struct {
		N int64 `json:"n"`
	}
	withNote struct {
		N    int64   `json:"n"`
		Note *string `json:"note"`
	}
	withRequired struct {
		N    int64  `json:"n"`
		Note string `json:"note"`
	}
	withCount struct {
		N int64 `json:"count" default:"0"`
	}
	withAlias struct {
		N int64 `json:"count" avro:"count,alias=n" default:"0"`
	}
)

func inAvro[V any](c *registry.Client) func(*streams.Builder) { return storeOf(avro.Must[V](c)) }
func inJSONSchema[V any](c *registry.Client) func(*streams.Builder) {
	return storeOf(jsonschema.Must[V](c))
}

func TestChangesToFieldsWithARegistry(t *testing.T) {
	c := registrytest.Start(t).Client
	inProtobuf := func(name, fields string) func(*streams.Builder) {
		parsed, err := schema.Parse(schema.Source{Format: schema.Protobuf, Name: "m.proto",
			Text: `syntax = "proto3"; message ` + name + ` {` + fields + `}`})
		if err != nil {
			t.Fatal(err)
		}
		file, _ := parsed.Protobuf()
		values, err := protobuf.NewLike(c, dynamicpb.NewMessage(file.Messages().ByName(protoreflect.Name(name))))
		if err != nil {
			t.Fatal(err)
		}
		return storeOf(values)
	}
	type (
		nested  struct{ Inner withN }
		aliased struct {
			Part withAlias `avro:"Part,alias=Inner"`
		}
		twice struct {
			First *withN
			Inner withN
		}
		defaulted struct {
			N    int64  `json:"n"`
			Note string `json:"note" default:"none"`
		}
		omitted struct {
			N int64 `json:"n,omitempty"`
		}
		scaled struct {
			N decimal.Decimal `avro:"n,precision=12,scale=2"`
		}
		exact struct {
			N decimal.Decimal `avro:"n"`
		}
		inMillis struct {
			At time.Time `avro:"At,timestamp-millis"`
		}
	)
	const fine = "<nil>"
	for i, change := range []struct {
		before, after func(*streams.Builder)
		want          string
	}{
		{inAvro[withN](c), inAvro[withCount](c), ".n is gone and .count is new"},
		{inAvro[withN](c), inAvro[withRequired](c), ".note is new and has no default"},
		{inAvro[withN](c), inAvro[withAlias](c), fine},
		{inAvro[withAlias](c), inAvro[withN](c), ".n is new and has no default"},
		{inAvro[withN](c), inAvro[withNote](c), fine},
		{inAvro[withN](c), inAvro[defaulted](c), fine},
		{inAvro[withRequired](c), inAvro[withN](c), fine},
		{inAvro[withRequired](c), inAvro[withNote](c), fine},
		{inAvro[withNote](c), inAvro[withRequired](c), "from null|string to string"},
		{inAvro[nested](c), inAvro[aliased](c), fine},
		{inAvro[nested](c), inAvro[twice](c), fine},
		{inAvro[nested](c), inAvro[struct{ Inner withCount }](c), ".Inner.n is gone"},
		{inAvro[struct{ A []withN }](c), inAvro[struct{ A []withRequired }](c), ".A[].note is new"},
		{inAvro[struct{ N int32 }](c), inAvro[struct{ N int64 }](c), fine},
		{inAvro[struct{ N int64 }](c), inAvro[struct{ N string }](c), "from long to string"},
		{inAvro[scaled](c), inAvro[exact](c), fine},
		{inAvro[exact](c), inAvro[scaled](c), fine},
		{inAvro[inMillis](c), inAvro[struct{ At time.Time }](c), fine},
		{inAvro[int64](c), inAvro[string](c), "from integer to string"},
		{inJSONSchema[withN](c), inJSONSchema[withCount](c), ".n is gone and .count is new"},
		{inJSONSchema[withN](c), inJSONSchema[withRequired](c), ".note is new and has no default"},
		{inJSONSchema[withN](c), inJSONSchema[struct{ N int64 }](c), ".N is new and has no default"},
		{inJSONSchema[withN](c), inJSONSchema[defaulted](c), fine},
		{inJSONSchema[withN](c), inJSONSchema[struct {
			N     int64 `json:"n"`
			Inner *withN
		}](c), fine},
		{inJSONSchema[withNote](c), inJSONSchema[withRequired](c), ".note can no longer be null"},
		{inJSONSchema[omitted](c), inJSONSchema[withN](c), ".n was left out"},
		{inProtobuf("M", "int32 a = 1;"), inProtobuf("M", "int64 b = 1; string c = 2;"), fine},
		{inProtobuf("M", "int32 a = 1;"), inProtobuf("M", "string a = 1;"), "from int32 to string"},
		{inProtobuf("M", "int32 a = 1; int32 b = 2;"), inProtobuf("M", "int32 a = 2; int32 b = 1;"), "a has changed from 1 to 2"},
		{inProtobuf("M", "repeated int32 a = 1;"), inProtobuf("M", "int32 a = 1;"), "no longer repeated"},
		{inProtobuf("M", "int32 a = 1;"), inProtobuf("N", "int32 a = 1;"), "from M to N"},
	} {
		before := topologyOf(t, change.before).Manifest()
		if err := topologyOf(t, change.after).CheckManifest(before); !strings.Contains(fmt.Sprint(err), change.want) {
			t.Errorf("%d: got %v, want %s", i, err, change.want)
		}
		ofEarlierRelease := regexp.MustCompile(`"traits"`).ReplaceAll(before, []byte(`"unknown"`))
		if err := topologyOf(t, change.after).CheckManifest(ofEarlierRelease); err != nil && change.want == fine {
			t.Errorf("%d: without traits: %v", i, err)
		}
	}
}

func TestOlderRowsAreCheckedToo(t *testing.T) {
	t.Parallel()
	c, client := startInOut(t), registrytest.Start(t).Client
	c.sendKeys("a")
	c.runToEnd(streams.Config{}, inAvro[withN](client))
	c.runToEnd(streams.Config{}, inAvro[withAlias](client))
	c.run(streams.Config{}, inAvro[withCount](client)).wantFailure("n: in the values of older rows", "lost its alias n")
	c.runToEnd(streams.Config{AllowStateChanges: []string{"n"}}, inAvro[withCount](client))
	c.runToEnd(streams.Config{}, inAvro[withCount](client))
}

func TestAnotherSchemaIDIsRefused(t *testing.T) {
	t.Parallel()
	c := startInOut(t)
	count := func(g *registrytest.Registry) func(*streams.Builder) {
		return func(b *streams.Builder) {
			stream(b, "in").GroupByKey().Count(streams.NewKVStore("n", avro.Must[string](g.Client), serde.Int64))
		}
	}
	c.sendKeys("a")
	original, other := registrytest.Start(t), registrytest.Start(t)
	c.runToEnd(streams.Config{}, count(original))
	c.run(streams.Config{}, count(other)).wantFailure("n: its records have the schema id 1, which the registry no longer has")
	c.check(avro.Must[withN](other.Client).Encode(nil, withN{}))
	c.run(streams.Config{}, count(other)).wantFailure("now gives that schema the id 2")
	c.runToEnd(streams.Config{}, count(original))
}
