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
git -C ../../.. ls-files -z --cached --others --exclude-standard | tar -C ../../.. --null --ignore-failed-read -T - -c | tar -C "$1/gregor" -x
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
	const bothWords, secure = "hello\nworld", "bin/gregor start --secure"
	r.follow([]string{"README.md", "docs/start/first-cluster.md", "docs/use/go-tests.md"}, map[string]step{
		"make test": {skip: true}, "docker": {skip: true},
		first:                               {serves: true, want: serving},
		`bin/gregor sql "SELECT`:            {waits: true},
		"psql":                              {waits: true},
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
		third:  {serves: true, want: serving},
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

func TestProductionChecklist(t *testing.T) {
	r := isolate(t, func(string) {})
	if r == nil {
		return
	}
	r.install()
	r.open("node", "gregor start", serving)
	r.follow([]string{"docs/start/production.md"}, nil)
}

// install puts the built binary on the reader's path.
func (r *reader) install() {
	bin, err := filepath.Abs("../../../bin")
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
