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
	{"internal/base", []string{"bucket bytesize decimal loop memory must offheap openfile pattern textfile textfile/textfiletest timetext", "vfs",
		"vfs/device"}},
	{"internal/protocol", []string{"kafka", "config record record/recordtest wire", "peer server server/porttest"}},
	{"test", []string{"harness harness/network sim", "harness/pods"}},
	{"internal/security", []string{"auth awskeys quota", "oauth oauth/oauthtest pki pki/pkitest"}},
	{"internal/cluster", []string{"clock placement", "metadata statemachine", "balance diagnose liveness", "raft", "controller"}},
	{"internal/broker", []string{
		"assign inventory route telemetry usage",
		"agreement deadletter storage",
		"delay group/member keys tier",
		"group/consumer group/grouptest group/share group/streams",
		"eraser group indexer sharestate txn",
		"backup replica",
		"archive link share",
		"erasure keycheck",
		"api link/linktest",
		"node",
		"node/nodetest",
	}},
	{"test/simulation", []string{"."}},
	{"internal/service", []string{"follow httpapi keyed schema", "admin", "browse streamsreset", "apply monitor", "console gateway registry"}},
	{"eventstore", []string{"."}},
	{"connect", []string{"."}},
	{"internal/connect", []string{
		"child convert host testkit/tables transient",
		"debezium plugin testkit/recorded transform",
		"incremental",
		"signal verify",
		"worker connector/datagen connector/file connector/httpsink connector/jdbc connector/mirror connector/mongodb " +
			"connector/mqtt connector/mysql connector/postgres connector/redis connector/s3 connector/search",
		"builtin testkit/workertest",
		"testkit/connecttest",
	}},
	{"connect", []string{"plugin plugintest"}},
	{"streams", []string{"internal/engine internal/layout serde", "internal/store", "internal/disk", ".", "diskstore streamsprom streamstest"}},
	{"streams/serde", []string{"debezium internal/gotype internal/remote", "registry", "avro jsonschema protobuf registrytest"}},
	{"packaging", []string{"monitoring"}},
	{"internal/app", []string{
		"auditlog buckets buckets/buckettest csvfile logtail rotation setup sources",
		"host metrics",
		"web",
		"daemon",
		"apptest cli/command",
		"cli/manage cli/records cli/serve",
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
	"gregortest":       {"internal/service/console", "internal/service/gateway", "internal/connect", "cel.dev", "github.com/prometheus"},
	"streams":          {"internal/base/vfs", "internal/base/offheap", "internal/cluster/metadata", "internal/broker", "internal/connect", "github.com/prometheus"},
	"eventstore":       {"internal/base/vfs", "internal/base/offheap", "internal/broker", "internal/cluster", "internal/service/admin"},
	"connect":          {"internal/base/vfs", "internal/base/offheap", "internal/protocol", "internal/service"},
	"internal/app/cli": {"internal/connect/connector"},
	"cmd/gregor":       {"test", "testing"},
}

// inventory holds values that the admin client shares with the broker. What it imports is checked like the rest.
const inventory = "internal/broker/inventory"

func TestUsersCompileOnlyWhatTheyImport(t *testing.T) {
	direct := map[string][]string{}
	for _, s := range sources(t) {
		if !s.test {
			direct[s.pkg] = append(direct[s.pkg], s.imports()...)
		}
	}
	for root, directories := range unwanted {
		for reached, i := []string{root}, 0; i < len(reached); i++ {
			for _, imported := range direct[reached[i]] {
				if imported = strings.TrimPrefix(imported, module); within(directories, imported) && imported != inventory {
					t.Errorf("%s compiles %s, because %s imports it", root, imported, reached[i])
				} else if !slices.Contains(reached, imported) {
					reached = append(reached, imported)
				}
			}
		}
	}
}
