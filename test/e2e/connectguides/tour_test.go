//go:build integration

// Package connectguides follows the connector, schema and HTTP guides step by step, using the built binary. "make integration"
// runs it. With -v, it prints the commands and their output.
package connectguides

import (
	"bufio"
	"context"
	"flag"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"
	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
)

var gregor = flag.String("gregor", "../../../bin/gregor", "path of the gregor binary")

// user runs commands against a node.
type user struct {
	*testing.T
	node *connecttest.Process
	http string // the address of the node's HTTP port
}

func start(t *testing.T, flags ...string) *user {
	t.Parallel()
	node := connecttest.StartNode(t, *gregor, flags...)
	return &user{t, node, strings.TrimSuffix(node.URL, "/connect")}
}

// try runs gregor with space-separated arguments, and returns its output.
func (u *user) try(arguments string) (string, error) {
	u.Helper()
	ctx, cancel := context.WithTimeout(u.Context(), 2*time.Minute)
	defer cancel()
	c := exec.CommandContext(ctx, *gregor, strings.Fields(arguments)...)
	c.Env = []string{"HOME=" + u.TempDir(), "GREGOR_BOOTSTRAP=" + u.node.Address, "GREGOR_CONNECT=" + u.node.URL, "GREGOR_REGISTRY=" + u.http + "/registry"}
	out, err := c.CombinedOutput()
	u.Logf("gregor %s\n%s", arguments, out)
	return string(out), err
}

// run is like try, but fails the test if the command fails.
func (u *user) run(arguments string) string {
	u.Helper()
	out, err := u.try(arguments)
	u.check(err)
	return out
}

func (u *user) check(err error) {
	u.Helper()
	if err != nil {
		u.Fatal(err)
	}
}

func (u *user) expect(got, want string) {
	u.Helper()
	if !strings.Contains(got, want) {
		u.Errorf("got %q, want %q", got, want)
	}
}

// TestTableBecomesParquetFiles follows the example in docs/use/connectors/example.md, and does the same with JdbcSourceConnector.
func TestTableBecomesParquetFiles(t *testing.T) {
	u := start(t)
	db := connecttest.StartPostgres(t)
	db.Run("CREATE TABLE orders (id serial PRIMARY KEY, product text, price numeric(10,2));\nINSERT INTO orders (product, price) VALUES ('chair', 49.90), ('table', 249)")
	address := fmt.Sprintf("127.0.0.1:%d", connecttest.StartS3(t, "gregor", "secret-secret"))
	store, err := minio.New(address, &minio.Options{Creds: credentials.NewStaticV4("gregor", "secret-secret", ""), Region: "us-east-1"})
	u.check(err)
	connecttest.Eventually(t, func() bool { return store.MakeBucket(t.Context(), "lake", minio.MakeBucketOptions{}) == nil }, "the store did not start")

	u.run(fmt.Sprintf("connector create name=shop connector.class=JdbcSourceConnector topic.prefix=shop. connection.url=jdbc:postgresql://127.0.0.1:%d/postgres "+
		"connection.user=postgres table.whitelist=orders mode=incrementing incrementing.column.name=id value.converter=Avro poll.interval.ms=500", db.Port))
	u.run(fmt.Sprintf("connector create name=changes connector.class=PostgresConnector topic.prefix=changes database.hostname=127.0.0.1 database.port=%d "+
		"database.user=postgres database.dbname=postgres value.converter=Avro transforms=row transforms.row.type=ExtractNewRecordState "+
		"transforms.row.add.fields=op transforms.row.delete.tombstone.handling.mode=rewrite", db.Port))
	for _, topic := range []string{"shop.orders", "changes.public.orders"} {
		connecttest.AwaitRecords(t, u.node.Address, topic, 2)
	}
	u.run("connector create name=lake connector.class=S3SinkConnector topics=shop.orders,changes.public.orders value.converter=Avro store.url=http://" + address +
		" s3.bucket.name=lake aws.access.key.id=gregor aws.secret.access.key=secret-secret format.class=ParquetFormat rotate.schedule.interval.ms=1000")
	db.Run("ALTER TABLE orders ADD COLUMN note text;\nINSERT INTO orders (product, price, note) VALUES ('lamp', 19.95, 'a gift')")

	dir := t.TempDir()
	for _, topic := range []string{"shop.orders", "changes.public.orders"} {
		files := fmt.Sprintf(" FROM read_parquet('%s/topics/%s/**/*.parquet', union_by_name=true) ORDER BY 1", dir, topic)
		query := "SELECT id, product, price::text, note" + files
		var out []byte
		connecttest.Eventually(t, func() bool {
			for found := range store.ListObjects(t.Context(), "lake", minio.ListObjectsOptions{Recursive: true}) {
				u.check(found.Err)
				u.check(store.FGetObject(t.Context(), "lake", found.Key, filepath.Join(dir, found.Key), minio.GetObjectOptions{}))
			}
			out, _ = exec.Command(os.Getenv("GREGOR_PYTHON"), "-c", "import duckdb, sys; print(duckdb.sql(sys.argv[1]).fetchall())", query).Output()
			time.Sleep(500 * time.Millisecond)
			return strings.Contains(string(out), "lamp")
		}, "DuckDB did not find the last row of "+topic)
		table, _ := exec.Command(os.Getenv("GREGOR_PYTHON"), "-c", "import duckdb, sys; print(duckdb.sql(sys.argv[1]))", "SELECT *"+files).Output()
		t.Logf("DuckDB read from the files for %s:\n%s", topic, table)
		u.expect(string(out), "[(1, 'chair', '49.90', None), (2, 'table', '249.00', None), (3, 'lamp', '19.95', 'a gift')]")
	}
}

func TestSnapshotShowsProgress(t *testing.T) {
	u := start(t)
	db := connecttest.StartPostgres(t)
	db.Run("CREATE TABLE orders AS SELECT id FROM generate_series(1, 1000000) id;\nANALYZE orders")
	db.Run("ALTER TABLE orders REPLICA IDENTITY FULL")
	// With such small batches, the snapshot cannot finish before the test does.
	u.run(fmt.Sprintf("connector create name=shop connector.class=PostgresConnector topic.prefix=shop database.hostname=127.0.0.1 database.port=%d "+
		"database.user=postgres database.dbname=postgres max.batch.size=2", db.Port))
	var status string
	connecttest.Eventually(t, func() bool {
		status, _ = u.try("connector status shop")
		return strings.Contains(status, "snapshot: table 1 of 1 (public.orders), ")
	}, "the status shows no progress")
	u.expect(status, " rows of about 1000000 (")
}

// TestConnectorInGo builds the example Go plugin, and kills the node while the connector is running.
func TestConnectorInGo(t *testing.T) {
	const example = "../../../examples/goplugin"
	plugins := t.TempDir()
	if out, err := exec.Command("go", "build", "-o", plugins+"/gregor-connector-counter", example).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	u := start(t, "--set", "plugin.path="+plugins)
	text, err := os.ReadFile(example + "/main.go")
	u.check(err)
	if lines := strings.Count(string(text), "\n"); lines > 50 {
		t.Errorf("the example has %d lines", lines)
	}
	imported, err := exec.Command("go", "list", "-deps", example).Output()
	u.check(err)
	for _, driver := range []string{"pgx", "mysql", "sqlite", "mongo", "minio", "parquet", "redigo", "paho"} {
		if strings.Contains(string(imported), driver) {
			t.Errorf("the example depends on %s", driver)
		}
	}

	u.run("connector create name=count connector.class=CounterSource topic=numbers interval.ms=20")
	written := int(connecttest.AwaitRecords(t, u.node.Address, "numbers", 6))
	u.node.Kill()
	u.node.Start()
	connecttest.AwaitRecords(t, u.node.Address, "numbers", int64(written)+100)
	var want strings.Builder
	for n := range written + 20 {
		fmt.Fprintln(&want, n+1)
	}
	u.expect(u.run(fmt.Sprintf("consume numbers --from-beginning --isolation committed -n %d", written+20)), want.String())
}

func TestConnectorInPython(t *testing.T) {
	plugins, err := filepath.Abs("../../../examples/plugin")
	if err != nil {
		t.Fatal(err)
	}
	files := t.TempDir()
	u := start(t, "--set", "plugin.path="+plugins, "--set", "connector.files.dir="+files)
	u.check(os.WriteFile(files+"/1", []byte("hello"), 0o600))
	u.run("connector create name=inbox connector.class=FolderSource topic=inbox value.converter=ByteArrayConverter folder=" + files)
	connecttest.AwaitRecords(t, u.node.Address, "inbox", 1)
	u.expect(u.run("consume inbox --from-beginning -n 1"), "hello\n")
}

func TestRecordWithoutSchemaIsRefused(t *testing.T) {
	u := start(t)
	schema := filepath.Join(t.TempDir(), "order.avsc")
	u.check(os.WriteFile(schema, []byte(`{"type":"record","name":"Order","fields":[{"name":"id","type":"long"}]}`), 0o600))
	u.run("topic create orders --config confluent.value.schema.validation=true")
	u.run(`produce orders {"id":7} --value-schema ` + schema)
	if _, err := u.try(`produce orders {"id":8}`); err == nil {
		t.Error("the node accepted a record without a schema")
	}
	if got := u.run("consume orders --decode schema -e"); got != `{"id":7}`+"\n" {
		t.Errorf("the topic contains %q", got)
	}
	u.run("topic alter orders --config schema.validation.on.error=dead-letter")
	connecttest.Eventually(t, func() bool { _, err := u.try(`produce orders {"id":9}`); return err == nil }, "the record is still refused")
	u.expect(u.run("consume orders.dlq -e"), `{"id":9}`)
}

func TestTopicIsTailedOverHTTP(t *testing.T) {
	u := start(t)
	u.run("topic create orders -p 1")
	url := u.http + "/rest/v1/topics/orders/records"
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, "GET", url, nil)
	u.check(err)
	request.Header.Set("Accept", "text/event-stream")
	response, err := http.DefaultClient.Do(request)
	u.check(err)
	defer response.Body.Close()
	events := bufio.NewScanner(response.Body)
	socket, _, err := websocket.Dial(ctx, url, nil)
	u.check(err)
	defer socket.CloseNow()

	for _, value := range []string{"tea", "milk"} {
		u.run("produce orders " + value)
		for events.Scan() && !strings.HasPrefix(events.Text(), "data:") {
		}
		_, message, err := socket.Read(ctx)
		u.check(err)
		t.Logf("server-sent event: %s\nWebSocket message: %s", events.Text(), message)
		u.expect(events.Text(), `"value":"`+value+`"`)
		u.expect(string(message), `"value":"`+value+`"`)
	}
}
