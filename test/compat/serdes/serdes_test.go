//go:build integration

// Package serdes tests the registry serdes with a real node, real databases, and Confluent's deserializers for Python.
package serdes

import (
	"errors"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/shopspring/decimal"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/streams/serde"
	"github.com/gregorhq/gregor/streams/serde/avro"
	"github.com/gregorhq/gregor/streams/serde/jsonschema"
	"github.com/gregorhq/gregor/streams/serde/protobuf"
	"github.com/gregorhq/gregor/streams/serde/registry"
	"github.com/gregorhq/gregor/test/harness"
)

var gregor = flag.String("gregor", "../../../bin/gregor", "path of the gregor binary")

type node struct {
	*harness.Cluster
	url     string // of the HTTP port
	schemas *registry.Client
}

func startNode(t *testing.T) node {
	c := harness.StartCluster(t, *gregor, 1)
	url := "http://" + c.Nodes[0].HTTP
	schemas, err := registry.NewClient(t.Context(), registry.Config{URL: url + "/registry", ApplicationID: "app"})
	c.Check(err)
	return node{c, url, schemas}
}

func TestConfluentReadsEachFormat(t *testing.T) {
	t.Parallel()
	type Line struct{ Count int32 }
	type Order struct {
		Total decimal.Decimal `avro:",precision=9,scale=2"`
		At    time.Time
		Note  *string
		Lines []Line
	}
	n := startNode(t)
	order := Order{Total: decimal.New(-125, -2), At: time.UnixMicro(1).UTC(), Lines: []Line{{2}}}
	expectConfluentReads(n, "avro", avro.Must[Order](n.schemas), order,
		`{"Total":"-1.25","At":"1970-01-01 00:00:00.000001+00:00","Note":null,"Lines":[{"Count":2}]}`)
	expectConfluentReads(n, "jsonschema", jsonschema.Must[Order](n.schemas), order,
		`{"Total":"-1.25","At":"1970-01-01T00:00:00.000001Z","Note":null,"Lines":[{"Count":2}]}`)
	const line = `{"price":{"cents":5}}`
	message := nestedMessage(n)
	n.Check(protojson.Unmarshal([]byte(line), message))
	messages, err := protobuf.NewLike(n.schemas, message)
	n.Check(err)
	expectConfluentReads(n, "protobuf", messages, message, line)
}

// nestedMessage returns a message that needs two indexes and a reference.
func nestedMessage(n node) *dynamicpb.Message {
	money, err := schema.Parse(schema.Source{
		Format: schema.Protobuf, Name: "shop/money.proto", Text: `syntax = "proto3"; message Money { int32 cents = 1; }`,
	})
	n.Check(err)
	order, err := schema.Parse(schema.Source{Format: schema.Protobuf, Imports: []*schema.Schema{money}, Text: `
		syntax = "proto3";
		import "shop/money.proto";
		message First {}
		message Order { message Line { Money price = 1; } map<string, Line> lines = 1; }`})
	n.Check(err)
	file, err := order.Protobuf()
	n.Check(err)
	return dynamicpb.NewMessage(file.Messages().ByName("Order").Messages().ByName("Line"))
}

func expectConfluentReads[T any](n node, format string, s serde.Serde[T], value T, want string) {
	n.Run("gregor topic create %s --config confluent.value.schema.validation=true", format)
	data, err := serde.ForTopic(s, format, false).Encode(nil, value)
	n.Check(err)
	client := n.Client()
	defer client.Close()
	n.Check(client.ProduceSync(n.Context(), &kgo.Record{Topic: format, Value: data}).FirstErr())
	script, err := filepath.Abs("deserialize.py")
	n.Check(err)
	python := os.Getenv("GREGOR_CONFLUENT_PYTHON")
	got := n.Run("%q %q %s %s/registry %s %s 1", python, script, n.Nodes[0].Address, n.url, format, format)
	if !strings.Contains(got, "[null,"+want+"]") {
		n.Errorf("%s: got %s, want %s", format, got, want)
	}
}

func TestDocumentedPermissionsAreEnough(t *testing.T) {
	t.Parallel()
	c := harness.NewCluster(t, *gregor)
	secure := c.Add("--secure")
	secure.Launch()
	c.Env = []string{"GREGOR_BOOTSTRAP=", "GREGOR_CLIENT=" + filepath.Join(secure.Dir, "secrets", "admin.properties")}
	c.Eventually("the node is healthy", c.Succeeds("gregor status"))
	c.Run("gregor user create ann")
	c.Run("gregor user allow ann --right alter=out --right 'alter=app-schema-*'")
	client, err := registry.NewClient(t.Context(), registry.Config{
		URL: "https://" + secure.HTTP + "/registry", ApplicationID: "app",
		ClientFile: filepath.Join(c.Home, "ann", "java.properties"),
	})
	c.Check(err)
	s := avro.Must[string](client)
	for _, writer := range []serde.Serde[string]{s, serde.ForTopic(s, "out", false)} {
		data, err := writer.Encode(nil, "a")
		c.Check(err)
		_, err = avro.Must[string](client).Decode(data)
		c.Check(err)
	}
	if _, err := serde.ForTopic(s, "other", false).Encode(nil, "a"); !errors.Is(err, serde.ErrUnavailable) {
		t.Errorf("a topic without permission: got %v", err)
	}
}
