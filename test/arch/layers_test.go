package arch

import (
	"fmt"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
)

// areas lists the areas, lowest first, and the layers of each area, lowest first. A package imports only packages of
// lower areas, and of lower layers in its own area.
var areas = []struct {
	dir    string
	layers []string // each has the directories of its packages, relative to dir
}{
	{"internal/base", []string{
		"affinity backoff bucket bytesize decimal isotime loop memory must offheap openfile pattern readahead " +
			"textfile textfile/textfiletest timetext",
		"jsonscan vfs", "vfs/device"}},
	{"internal/protocol", []string{"kafka streamcommit", "config record record/recordtest wire", "peer server server/porttest"}},
	{"test", []string{"harness harness/network harness/relay simulation/sim", "harness/pods"}},
	{"internal/security", []string{"auth awskeys quota", "kerberos kerberos/kdctest oauth oauth/oauthtest pki pki/pkitest"}},
	{"internal/cluster", []string{"clock placement", "metadata statemachine", "balance diagnose liveness", "raft", "controller"}},
	{"internal/broker", []string{
		"assign inventory isr route storage/journal storage/journal/journaltest telemetry usage",
		"agreement deadletter storage",
		"cleaner delay group/member keys tier",
		"group/consumer group/grouptest group/share group/streams",
		"eraser group indexer sharestate txn",
		"backup replica",
		"archive link share",
		"erasure keycheck trash",
		"api link/linktest",
		"node",
		"node/nodetest",
	}},
	{"test/simulation", []string{"."}},
	{"internal/service", []string{"kit/transfer schema/protoplan streamhook", "kit/direct kit/tagged",
		"follow httpapi keyed manifest schema", "kit lookup", "admin", "browse streamsapp", "loss streamsreset",
		"apply monitor redrive", "flow", "console gateway registry"}},
	{"eventstore", []string{"."}},
	{"streams", []string{"serde/internal/protofield", "internal/buffers internal/engine internal/filelock internal/layout internal/lease serde",
		"internal/balancer internal/brokers internal/order internal/statedir internal/store internal/warmup",
		"internal/deploy internal/destination internal/disk internal/locator internal/member internal/timemerge internal/trim",
		"internal/placement",
		".", "diskstore streamsprom streamstest", "internal/apitest"}},
	{"streams/serde", []string{"debezium internal/gotype internal/remote", "registry", "avro jsonschema protobuf registrytest"}},
	{"connect", []string{"."}},
	{"internal/connect", []string{
		"avrofile child convert testkit/rowtest testkit/tables",
		"host",
		"keyindex sqlwatch tabletopic transient",
		"debezium plugin s3store testkit/recorded",
		"incremental rows transform worker/copycheck",
		"iceberg signal verify worker/pipeline worker/tablesink",
		"worker/trial",
		"worker connector/datagen connector/file connector/httpsink connector/icebergsink connector/jdbc connector/mirror connector/mongodb " +
			"connector/mqtt connector/mysql connector/postgres connector/redis connector/s3 connector/search",
		"testkit/workertest",
		"testkit/connecttest",
		"testkit/icebergtest testkit/laketest",
	}},
	{"connect", []string{"plugin plugintest"}},
	{"internal/sql", []string{"pglex planversion", "value", "syntax", "pgvalue", "expr flink", "render tables", "plan", "patterns tree", "scan",
		"blocks continuous", "blocks/blockstest changes groups lookups publish upstream", "sequences", ". connector", "pgwire/catalog", "pgwire"}},
	{"packaging", []string{"monitoring"}},
	{"internal/app", []string{
		"auditlog buckets buckets/buckettest builtin csvfile logtail rotation setup sources suggest",
		"host kubernetes",
		"pgport",
		"metrics",
		"web",
		"daemon",
		"apptest cli/command",
		"cli/manage cli/query cli/records cli/serve",
		"cli",
	}},
	{".", []string{"cmd/gregor gregortest"}},
}

// layers maps each package to the number of its layer, counted across all areas.
var layers = sync.OnceValue(func() map[string]int {
	numbers, n := map[string]int{}, 0
	for _, area := range areas {
		for _, layer := range area.layers {
			for pkg := range strings.FieldsSeq(layer) {
				numbers[path.Join(area.dir, pkg)] = n
			}
			n++
		}
	}
	return numbers
})

// layerOf returns the number of a package's layer, or -1 if it has none.
func layerOf(pkg string) int {
	if n, ok := layers()[pkg]; ok {
		return n
	}
	return -1
}

func TestLayersListExactlyThePackages(t *testing.T) {
	exists := map[string]bool{}
	for _, s := range sources(t) {
		if !exists[s.pkg] && layerOf(s.pkg) < 0 && !outside(s.pkg) {
			t.Errorf("package %s has no layer: add it to areas in layers_test.go", s.pkg)
		}
		exists[s.pkg] = true
	}
	for pkg := range layers() {
		if !exists[pkg] {
			t.Errorf("areas lists %s, which does not exist", pkg)
		}
	}
}

func TestInternalHasFewAreas(t *testing.T) {
	if entries, err := os.ReadDir("../../internal"); err != nil || len(entries) > 10 {
		t.Errorf("internal has %d entries (%v): put new packages into an area", len(entries), err)
	}
}

func TestTestsAreInFewGroups(t *testing.T) {
	groups := map[string]bool{}
	for _, name := range repositoryFiles(t, "") {
		if parts := strings.Split(name, "/"); parts[0] == "test" && len(parts) > 2 {
			groups[parts[1]] = true
		}
	}
	if len(groups) > 10 {
		t.Errorf("test has %d directories, and may have 10: put new suites into one that test/README.md lists", len(groups))
	}
}

// wrongImports describes the imports of a file that break the layers. Tests may import any package.
func wrongImports(s source) (wrong []string) {
	if s.test || outside(s.pkg) {
		return nil
	}
	for _, imported := range s.imports() {
		if other, ours := strings.CutPrefix(imported, module); ours && (layerOf(other) < 0 || layerOf(other) >= layerOf(s.pkg)) {
			wrong = append(wrong, fmt.Sprintf("%s imports %s, which is not in a lower layer", s.path, other))
		}
	}
	return wrong
}

func TestPackagesImportOnlyLowerLayers(t *testing.T) {
	for _, s := range sources(t) {
		for _, wrong := range wrongImports(s) {
			t.Error(wrong)
		}
	}
}

func TestPlantedImportsAreFound(t *testing.T) {
	for _, c := range []struct {
		from, to string
		wrong    int
	}{
		{"internal/broker/replica", "internal/broker/storage", 0},
		{"internal/broker/storage", "internal/broker/replica", 1},
		{"internal/cluster/controller", "internal/broker/assign", 1},
		{"internal/connect/connector/s3", "internal/connect/connector/jdbc", 1},
		{"internal/connect/connector/s3", "internal/connect/worker", 1},
		{"internal/app/cli", "test/bench/steady", 1},
	} {
		s, err := parse(c.from+"/planted.go", fmt.Appendf(nil, "package p\nimport _ %q", module+c.to))
		if err != nil {
			t.Fatal(err)
		}
		if got := wrongImports(s); len(got) != c.wrong {
			t.Errorf("%s imports %s: got %q, want %d findings", c.from, c.to, got, c.wrong)
		}
	}
}

// unwanted lists what a package must not import, not even through others of our packages.
var unwanted = map[string][]string{
	"gregortest": {"internal/service/console", "internal/service/gateway", "internal/connect", "internal/sql", "cel.dev",
		"github.com/prometheus", "internal/app/web", "net/http/httptest"},
	"streams":          {"internal/base/vfs", "internal/base/offheap", "github.com/prometheus"},
	"eventstore":       {"internal/base/vfs", "internal/base/offheap"},
	"connect":          {"internal/base/vfs", "internal/base/offheap", "internal/protocol", "internal/service"},
	"internal/app/cli": {"internal/connect/connector", "internal/sql/connector"},
	"cmd/gregor":       {"test", "testing"},
}

// inventory holds values that the admin client shares with the broker. What it imports is checked like the rest.
const inventory = "internal/broker/inventory"

// importGraph has what each package imports outside its tests. Our own packages lack the module's prefix.
type importGraph map[string][]string

func importsOf(all []source) importGraph {
	g := importGraph{}
	for _, s := range all {
		if s.test {
			continue
		}
		for _, imported := range s.imports() {
			g[s.pkg] = append(g[s.pkg], strings.TrimPrefix(imported, module))
		}
	}
	return g
}

// reaches describes the unwanted packages that root imports, directly or through others of our packages.
func (g importGraph) reaches(root string, isUnwanted func(pkg string) bool) (found []string) {
	for reached, i := []string{root}, 0; i < len(reached); i++ {
		for _, imported := range g[reached[i]] {
			if isUnwanted(imported) {
				found = append(found, fmt.Sprintf("%s compiles %s, because %s imports it", root, imported, reached[i]))
			} else if !slices.Contains(reached, imported) {
				reached = append(reached, imported)
			}
		}
	}
	return found
}

func TestUsersCompileOnlyWhatTheyImport(t *testing.T) {
	g := importsOf(sources(t))
	for root, directories := range unwanted {
		for _, wrong := range g.reaches(root, func(pkg string) bool { return within(directories, pkg) && pkg != inventory }) {
			t.Error(wrong)
		}
	}
}

var (
	// libraries are the directories of the packages that users compile into their own clients.
	libraries = []string{"streams", "eventstore"}
	// forLibraries is all that they may reach of internal/. That excludes the broker, the cluster and the operators' tools.
	forLibraries = []string{"internal/base", "internal/protocol", "internal/security",
		"internal/service/follow", "internal/service/keyed", "internal/service/kit", "internal/service/manifest",
		"internal/service/schema", "internal/service/streamhook"}
)

// beyondClients describes what the libraries reach, but must not.
func (g importGraph) beyondClients() (found []string) {
	isUnwanted := func(pkg string) bool { return strings.HasPrefix(pkg, "internal/") && !within(forLibraries, pkg) }
	for pkg := range g {
		if within(libraries, pkg) {
			found = append(found, g.reaches(pkg, isUnwanted)...)
		}
	}
	return found
}

func TestLibrariesReachOnlyTheClientKit(t *testing.T) {
	for _, wrong := range importsOf(sources(t)).beyondClients() {
		t.Error(wrong)
	}
}

func TestPlantedReachIsFound(t *testing.T) {
	for _, c := range []struct{ from, to string }{
		{"streams", "internal/service/admin"},
		{"streams/serde/avro", "internal/service/registry"},
		{"streams/streamstest", inventory},
		{"eventstore", "internal/cluster/clock"},
		{"internal/service/kit", "internal/cluster/placement"},
	} {
		g := importsOf(sources(t))
		g[c.from] = append(g[c.from], c.to)
		if len(g.beyondClients()) == 0 {
			t.Errorf("%s may import %s", c.from, c.to)
		}
	}
}
