package arch

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
)

const module = "github.com/gregorhq/gregor/"

// outside reports whether a package is no part of the product: a test of the built product, or an example.
func outside(pkg string) bool {
	return layerOf(pkg) < 0 && within([]string{"test", "examples"}, pkg)
}

// within reports whether a package is in one of the directories, at any depth.
func within(directories []string, pkg string) bool {
	return slices.ContainsFunc(directories, func(dir string) bool { return strings.HasPrefix(pkg+"/", dir+"/") })
}

// ioPackages may use goroutines, channels, clocks, random numbers, files and sockets. All other packages are pure: they
// use none of these. This lets the simulator run a whole node in one goroutine, with a random seed determining
// everything the node does.
var ioPackages = []string{
	"internal/base/backoff", "internal/base/bucket", "internal/base/loop", "internal/base/readahead", "internal/base/textfile",
	"internal/base/vfs",
	"internal/protocol/peer", "internal/protocol/server",
	"internal/security/awskeys", "internal/security/kerberos", "internal/security/oauth", "internal/security/pki",
	"internal/broker/node/nodetest", // writes the log of a test
	"internal/service/admin", "internal/service/browse", "internal/service/console", "internal/service/gateway",
	"internal/service/flow", "internal/service/follow", "internal/service/httpapi", "internal/service/keyed", "internal/service/kit", "internal/service/monitor",
	"internal/service/apply", "internal/service/registry", "internal/service/loss", "internal/service/streamsapp", "internal/service/streamsreset",
	"internal/service/lookup", "internal/service/redrive",
	"internal/connect", "internal/sql", "internal/app", "cmd", "connect", "eventstore", "gregortest", "streams", "test/harness",
}

// ioImports are the standard packages that only ioPackages may import.
var ioImports = []string{"net", "os", "os/signal", "os/exec", "syscall", "crypto/rand", "net/http", "io/ioutil"}

// libraryUsers maps each restricted library to the packages, or individual subdirectories, that may import it.
var libraryUsers = map[string][]string{
	"github.com/cockroachdb/pebble/v2": {"streams/internal/disk", "internal/connect/keyindex", "internal/sql/publish"},
	"go.etcd.io/raft/v3":               {"internal/cluster/raft"},
	"golang.org/x/sys":                 {"internal/base/vfs", "internal/base/offheap", "internal/protocol/server", "internal/app/daemon", "internal/app/cli", "test/harness/network", "test/harness/relay"},
	"golang.org/x/term":                {"internal/app/cli"},
	"go.yaml.in/yaml/":                 {"internal/app/cli", "internal/service/apply", "test/harness/pods"},
	"github.com/spf13/cobra":           {"internal/app/cli"},
	"github.com/prometheus/":           {"internal/app/metrics", "streams/streamsprom"},
	"github.com/klauspost/compress": {"internal/protocol/record", "internal/broker/storage/journal", "internal/connect/avrofile",
		"internal/service/console", "internal/connect/connector/s3", "internal/connect/connector/mysql", "internal/connect/rows"},
	"github.com/pierrec/lz4":           {"internal/protocol/record"},
	"github.com/golang/snappy":         {"internal/protocol/record"},
	"github.com/hanwen/go-fuse/":       {"test/harness/volume"},
	"software.sslmate.com/":            {"internal/security/auth"},
	"github.com/pavlo-v-chernykh/":     {"internal/security/auth"},
	"github.com/youmark/pkcs8":         {"internal/security/auth"},
	"github.com/jcmturner/":            {"internal/security/kerberos"},
	"github.com/go-jose/":              {"internal/security/auth", "internal/security/oauth/oauthtest"},
	"github.com/bufbuild/protocompile": {"internal/service/schema"},
	"cel.dev/":                         {"internal/service/browse"},
	"github.com/coder/websocket":       {"internal/service/gateway"},
	"github.com/go-sql-driver/mysql":   {"internal/connect/connector/jdbc", "internal/connect/connector/mysql", "internal/connect/sqlwatch"},
	"github.com/go-mysql-org/go-mysql": {"internal/connect/connector/mysql"},
	"github.com/gomodule/redigo":       {"internal/connect/connector/redis"},
	"github.com/eclipse/paho.golang/":  {"internal/connect/connector/mqtt"},
	"go.mongodb.org/mongo-driver/":     {"internal/connect/connector/mongodb", "internal/connect/testkit/connecttest"},
	"modernc.org/libc":                 {"internal/sql/pgwire/catalog"},
	"modernc.org/sqlite":               {"internal/connect/connector/jdbc", "internal/sql/pgwire/catalog"},
	"github.com/minio/minio-go/": {"internal/app/buckets", "internal/security/awskeys", "internal/connect/connector/s3",
		"internal/connect/s3store", "internal/connect/iceberg", "internal/connect/testkit/icebergtest"},
	"github.com/parquet-go/":            {"internal/connect/rows", "internal/connect/iceberg", "internal/connect/connector/icebergsink", "internal/sql/render"},
	"github.com/twmb/franz-go/pkg/kgo":  {"internal/service/admin", "internal/service/browse", "internal/service/flow", "internal/service/follow", "internal/service/keyed", "internal/service/kit", "internal/service/monitor", "internal/service/redrive", "internal/service/gateway", "internal/service/streamsapp", "internal/service/streamsreset", "internal/app/cli", "internal/app/pgport", "internal/app/sources", "streams", "internal/connect", "internal/sql", "internal/service/console", "internal/service/registry", "internal/app/apptest", "connect/plugintest", "eventstore", "gregortest", "test/harness"},
	"github.com/twmb/franz-go/pkg/sr":   {"internal/app/cli", "internal/app/pgport", "internal/service/apply", "internal/service/lookup", "internal/connect", "internal/sql"},
	"github.com/twmb/franz-go/pkg/kadm": {"internal/service/admin", "internal/service/kit", "streams", "internal/connect", "internal/service/console", "internal/service/registry", "internal/app/apptest", "connect/plugintest", "gregortest", "test/harness"},
}

type source struct {
	pkg, path string
	test      bool
	file      *ast.File
	lines     []string
	fset      *token.FileSet
}

// positions is shared by all files, so that a package can be type-checked without parsing it again.
var positions = token.NewFileSet()

// parsed is the source tree. All tests share it.
var parsed = sync.OnceValues(parseTree)

func sources(t *testing.T) []source {
	t.Helper()
	all, err := parsed()
	if err != nil {
		t.Fatal(err)
	}
	if len(all) < 10 {
		t.Fatalf("found only %d Go files: the test is looking in the wrong place", len(all))
	}
	return all
}

func parseTree() (all []source, err error) {
	root, err := filepath.Abs("../..")
	if err != nil {
		return nil, err
	}
	err = filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() {
			if name := d.Name(); path != root && (strings.HasPrefix(name, ".") || name == "testdata" || name == "node_modules" || hasGoMod(path)) {
				return filepath.SkipDir
			}
			return nil
		}
		if !strings.HasSuffix(path, ".go") {
			return nil
		}
		rel, _ := filepath.Rel(root, path)
		rel = filepath.ToSlash(rel)
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		s, err := parse(rel, text)
		all = append(all, s)
		return err
	})
	return all, err
}

// parse parses a file. Its path is relative to the repository's root.
func parse(rel string, text []byte) (source, error) {
	file, err := parser.ParseFile(positions, rel, text, parser.ParseComments)
	return source{packageOf(rel), rel, strings.HasSuffix(rel, "_test.go"), file, strings.Split(string(text), "\n"), positions}, err
}

func (s source) imports() (paths []string) {
	for _, spec := range s.file.Imports {
		paths = append(paths, strings.Trim(spec.Path.Value, `"`))
	}
	return paths
}

func hasGoMod(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, "go.mod"))
	return err == nil
}

func packageOf(rel string) string { return filepath.ToSlash(filepath.Dir(rel)) }

func TestLibrariesAreImportedOnlyWhereAllowed(t *testing.T) {
	for _, s := range sources(t) {
		if s.test || outside(s.pkg) {
			continue
		}
		for _, spec := range s.file.Imports {
			path := strings.Trim(spec.Path.Value, `"`)
			for library, users := range libraryUsers { // any order
				if strings.HasPrefix(path, library) && !within(users, s.pkg) {
					t.Errorf("%s imports %s, but only %v may", s.path, path, users)
				}
			}
		}
	}
}

func TestOnlyIOPackagesDoIO(t *testing.T) {
	for _, s := range sources(t) {
		if s.test || within(ioPackages, s.pkg) || outside(s.pkg) || layerOf(s.pkg) < 0 {
			continue
		}
		checkPure(t, s)
	}
}

func checkPure(t *testing.T, s source) {
	at := func(n ast.Node) string {
		return s.path + ":" + itoa(s.fset.Position(n.Pos()).Line)
	}
	for _, spec := range s.file.Imports {
		path := strings.Trim(spec.Path.Value, `"`)
		if slices.Contains(ioImports, path) {
			t.Errorf("%s: a pure package imports %s", at(spec), path)
		}
	}
	ast.Inspect(s.file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.GoStmt:
			t.Errorf("%s: go statement in a pure package", at(n))
		case *ast.ChanType:
			t.Errorf("%s: channel in a pure package", at(n))
		case *ast.SendStmt:
			t.Errorf("%s: channel send in a pure package", at(n))
		case *ast.SelectStmt:
			t.Errorf("%s: select in a pure package", at(n))
		case *ast.FuncDecl:
			if n.Name.Name == "init" && n.Recv == nil {
				t.Errorf("%s: init in a pure package", at(n))
			}
		case *ast.SelectorExpr:
			if pkg, ok := n.X.(*ast.Ident); ok && pkg.Obj == nil {
				checkSelector(t, at(n), s, pkg.Name, n.Sel.Name)
			}
		}
		return true
	})
}

func checkSelector(t *testing.T, where string, s source, pkg, name string) {
	if pkg == "time" && imports(s, "time") && slices.Contains([]string{"Now", "Sleep", "After", "AfterFunc", "Tick", "NewTimer", "NewTicker", "Since", "Until"}, name) {
		t.Errorf("%s: time.%s in a pure package: use loop.Runtime", where, name)
	}
	if pkg == "backoff" && name != "Double" {
		t.Errorf("%s: backoff.%s in a pure package: its pauses are random, so use backoff.Double", where, name)
	}
	if pkg == "rand" && (imports(s, "math/rand") || imports(s, "math/rand/v2")) &&
		!slices.Contains([]string{"New", "NewSource", "NewPCG", "Rand", "Source", "Zipf", "NewZipf", "PCG"}, name) {
		t.Errorf("%s: global rand.%s in a pure package: use loop.Runtime", where, name)
	}
}

// TestSecretsAreComparedInConstantTime checks package auth, which compares passwords, keys and tokens. A comparison
// that stops at the first difference would leak parts of them through its timing (CVE-2021-38153).
func TestSecretsAreComparedInConstantTime(t *testing.T) {
	for _, s := range sources(t) {
		if s.test || s.pkg != "internal/security/auth" {
			continue
		}
		for i, line := range s.lines {
			for _, f := range []string{"bytes.Equal(", "bytes.Compare(", "slices.Equal(", "reflect.DeepEqual("} {
				if strings.Contains(line, f) {
					t.Errorf("%s:%d: use hmac.Equal instead of %s)", s.path, i+1, f)
				}
			}
		}
	}
}

func imports(s source, path string) bool { return slices.Contains(s.imports(), path) }

func itoa(n int) string {
	if n < 10 {
		return string(rune('0' + n))
	}
	return itoa(n/10) + string(rune('0'+n%10))
}
