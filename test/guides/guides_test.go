//go:build integration && linux

package guides

import (
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
)

const serving = "msg=serving"

// prepareClone copies the repository, and creates a module next to it. It also downloads what "go mod tidy" will need.
const prepareClone = `
mkdir -p "$1/gregor" "$1/orders"
git -C ../.. ls-files -z --cached --others --exclude-standard | tar -C ../.. --null --ignore-failed-read -T - -c | tar -C "$1/gregor" -x
cd "$1/orders"
printf 'package orders\n\nimport (\n_ "github.com/gregorhq/gregor/gregortest"\n_ "github.com/twmb/franz-go/pkg/kgo"\n)\n' > orders_test.go
go mod init example.org/orders
cp -r . ../rehearsal && cd ../rehearsal
go mod edit -require github.com/gregorhq/gregor@v0.0.0 -replace github.com/gregorhq/gregor=../gregor
go mod tidy
go env GOCACHE GOMODCACHE GOROOT > ../go-directories
cd ../gregor && git init -q && git add -A`

func TestREADME(t *testing.T) {
	r := isolate(t, func(home string) {
		if out, err := exec.Command("bash", "-eo", "pipefail", "-c", prepareClone, "-", home).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	})
	if r == nil {
		return
	}
	r.run(`{ read -r GOCACHE; read -r GOMODCACHE; read -r root; } < go-directories; PATH=$root/bin:$PATH; GOPROXY=file://$GOMODCACHE/cache/download; GONOSUMDB='*'`, "")
	r.dir = filepath.Join(r.home, "gregor")
	const first, second, third, clock = "make run", "bin/gregor start --data-dir data-1", "bin/gregor start --data-dir data-2", "while sleep 1"
	const bothWords, secure = "hello\nworld|world\nhello", "bin/gregor start --secure"
	r.follow([]string{"README.md", "docs/start/first-cluster.md", "docs/use/go-tests.md"}, map[string]step{
		"make test": {skip: true}, "docker": {skip: true},
		first:                               {serves: true, want: serving},
		"bin/gregor consume words":          {want: bothWords},
		"bin/gregor status":                 {want: "healthy"},
		"kcat -b 127.0.0.1:9092 -C":         {want: "^# Gregor\n"},
		"bin/gregor group describe readers": {want: `lag +0\n`},
		"bin/gregor group reset": {after: func() {
			r.stop(first, syscall.SIGKILL)
			r.open(first, first, serving)
			r.run("bin/gregor consume words -g readers --exit-at-end", bothWords)
			r.run("curl http://127.0.0.1:9464", "<title>")
		}},
		clock: {serves: true, after: func() {
			r.until("bin/gregor group describe readers", `lag +[1-9]`)
			r.stop(clock, syscall.SIGINT)
		}},
		second: {serves: true, want: serving},
		third:  {serves: true, want: serving, after: func() { r.until("bin/gregor status || true", "words.* -r 3") }},
		"bin/gregor consume words -b": {want: "hello", before: func() {
			r.until("bin/gregor cluster describe", `follower.*follower`)
			r.stop(first, syscall.SIGKILL)
		}, after: func() { r.run("curl http://127.0.0.1:9465/v1/topics/words", `"words"`) }},
		secure: {serves: true, want: serving, before: func() {
			r.stop(second, syscall.SIGKILL)
			r.stop(third, syscall.SIGKILL)
		}},
		"bin/gregor topic create orders": {after: func() {
			r.run("bin/gregor user create shop; git status --porcelain | grep -v '^A ' || echo clean", "\nclean\n$")
			r.stop(secure, syscall.SIGINT)
			r.open(first, "bin/gregor start --data-dir ~/other", serving)
			r.run("bin/gregor topic create hello", "created") // the secure node's settings are no longer used
		}},
		"go mod edit": {before: func() { r.dir = filepath.Join(r.home, "orders") }},
		"go mod tidy": {after: func() { r.run("go list -deps -test", "gregor/gregortest") }},
	})
}

func TestIntegrationGuide(t *testing.T) {
	r := isolate(t, func(string) {})
	if r == nil {
		return
	}
	r.install()
	r.env = append(r.env, "PGHOST=localhost", "PGUSER=gregor")
	const node, secure = "gregor start\n", "gregor start --secure"
	pages := []string{"docs/use/schemas.md", "docs/use/connectors/example.md", "docs/use/connectors/mirror.md", "docs/use/http.md"}
	r.follow(pages, map[string]step{
		node:                         {serves: true, want: serving},
		"gregor schema check":        {want: "compatible"},
		"gregor consume orders --de": {want: `\{"id":7\}`},
		"gregor consume shipments.":  {want: "no schema.*__connect.errors.exception.message"},
		"gregor connector create name=shop": {before: r.startShop, after: func() {
			r.until("gregor consume shop.public.orders --decode schema -e", "chair.*table")
		}},
		"psql": {after: func() {
			r.until("gregor consume shop.public.orders --decode schema -e", `19\.95.*a gift`)
			r.until("gregor connector status lake", "is running")
		}},
		"gregor connector create name=old": {before: func() {
			r.open("old", "gregor start --data-dir old --listen 127.0.0.2:9092 --http off", serving)
			r.run("seq 3000 | gregor produce invoices --create -b old:9092", "")
		}},
		"gregor connector offsets old":                           {waits: true, want: `invoices +lag=0.*\n0 records remain to be copied`},
		"gregor connector delete old":                            {after: func() { r.run("gregor consume invoices -e | wc -l", "3000") }},
		"curl 'localhost:8082/v1/topics/visits/records?until":    {want: `"key":"ann","value":\{"page":7\}`},
		"curl localhost:8082/v3/clusters/$ID/topics/payments/re": {want: `"error_code":200`},
		"curl localhost:8082/consumers/billing/instances/one/re": {waits: true, want: `"amount":5`},
		secure: {serves: true, want: serving, before: func() { r.stop(node, syscall.SIGINT) }},
		"curl --cacert ann/ca.pem -u \"$LOGIN\" https": {want: `^\[\]`},
	})
}

func TestMigration(t *testing.T) {
	r := isolate(t, func(string) {})
	if r == nil {
		return
	}
	r.install()
	r.open("new", "gregor start --set link.sync.interval.ms=200", serving)
	startOld := func() {
		r.open("old", "gregor start --data-dir old --listen 127.0.0.2:9092 --http off --set link.sync.interval.ms=200", serving)
	}
	startOld()
	wentBack := func() { r.until("gregor consume orders -e -b old:9092 | wc -l", "3001") }
	r.run("seq 3000 | gregor produce orders --create -b old:9092", "")
	copied := func() { r.until("gregor consume payments -e | wc -l", "100") }
	r.follow([]string{"docs/start/migrate.md"}, map[string]step{
		"gregor link status old":     {waits: true, want: `orders +copying +\d+ +0`},
		"gregor link verify":         {want: "no differences"},
		"gregor link promote old --": {waits: true, want: "nothing is in the way"},
		"gregor connect -b":          {before: func() { r.run("echo new | gregor produce orders", "") }, serves: true, want: "8093"},
		"gregor connector create":    {waits: true},
		"gregor connector offsets":   {before: wentBack, waits: true, want: `\b0 records remain`},
		"gregor link delete old":     {after: func() { r.stop("gregor connect -b", syscall.SIGTERM) }},
		"gregor link delete main":    {before: func() { startOld(); r.run("echo new | gregor produce payments", "") }},
		"gregor link promote back":   {after: func() { r.run("gregor consume payments -e -b old:9092 | wc -l", "101") }},
		"gregor link create main":    {before: func() { r.run("seq 100 | gregor produce payments --create -b old:9092", "") }, after: copied},
		"gregor link failover":       {before: func() { r.stop("old", syscall.SIGKILL) }, want: "What may be lost", after: copied},
	})
}

func TestTopicsAndBackup(t *testing.T) {
	r := isolate(t, func(string) {})
	if r == nil {
		return
	}
	r.install()
	const node, restored = "gregor start --data-dir data", "gregor start --data-dir new"
	prices := func() { r.run("gregor consume prices -e", "25\n") }
	r.follow([]string{"docs/operate/bucket.md", "docs/use/topics.md", "docs/reference/configuration.md", "docs/operate/backup.md"}, map[string]step{
		node:                {serves: true, want: serving, after: func() { r.run("gregor doctor --bucket file://$PWD/bucket || true", "can be written") }},
		"gregor config get": {want: `retention.ms +3600000`},
		"gregor restore --from file://$PWD/bucket --topic": {after: func() {
			prices()
			r.run("gregor backup now", "")
			r.stop(node, syscall.SIGINT)
		}},
		restored: {serves: true, want: serving, after: prices},
		"tar":    {before: func() { r.stop(restored, syscall.SIGINT) }},
		"gregor start": {serves: true, want: serving, after: func() {
			prices()
			r.run("gregor config get --topic prices cleanup.policy", "compact")
		}},
	})
}

// install puts the built binary on the reader's path.
func (r *reader) install() {
	bin, err := filepath.Abs("../../bin")
	r.check(err)
	r.env = append(r.env, "PATH="+bin+":"+os.Getenv("PATH"))
}

// startShop starts the database and the store that the guide's example names.
func (r *reader) startShop() {
	db := connecttest.StartPostgres(r)
	db.Run("CREATE USER gregor SUPERUSER PASSWORD 'secret';\nCREATE DATABASE shop")
	r.forward(5432, db.Port)
	r.run(`psql shop -c "CREATE TABLE orders (id serial PRIMARY KEY, product text, price numeric(10,2));
		INSERT INTO orders (product, price) VALUES ('chair', 49.90), ('table', 249)"`, "")
	r.forward(8333, connecttest.StartS3(r, "gregor", "secret"))
	store, err := minio.New("localhost:8333", &minio.Options{Creds: credentials.NewStaticV4("gregor", "secret", ""), Region: "us-east-1"})
	r.check(err)
	r.eventually(func() error { return store.MakeBucket(r.Context(), "lake", minio.MakeBucketOptions{}) })
}

// forward makes a server available on its usual port.
func (r *reader) forward(usual, actual int) {
	l, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", usual))
	r.check(err)
	pipe := func(to, from net.Conn) {
		_, _ = io.Copy(to, from)
		_ = to.Close()
	}
	go func() {
		for client, err := l.Accept(); err == nil; client, err = l.Accept() {
			if server, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", actual)); err == nil {
				go pipe(client, server)
				go pipe(server, client)
			} else {
				_ = client.Close()
			}
		}
	}()
}
