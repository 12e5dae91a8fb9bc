package streams

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"runtime"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/streams/serde"
)

// A Builder collects the operators of a topology (Java's StreamsBuilder). Nodes, stores and internal topics get the
// names that Java gives them for the same sequence of calls. A Builder must not be used by several goroutines at once.
//
// Invalid calls do not panic or return an error: [Builder.Build] returns all errors, each with the file and line of the
// call.
type Builder struct {
	segmentedExpiry bool
	backend         StoreBackend
	wrapper         func(node string, process func())
	index           int
	nodes           []*node
	names           map[string]*node
	stores          map[string]*storeNode
	topics          map[string]*node // source nodes by topic
	repartitions    []repartitionTopic
	errs            []error
	copartitions    []copartition
	forks           []*node // see topology_wiring.go
}

// copartition is a set of nodes whose source topics must have the same number of partitions, because records with the
// same key must be processed by the same task.
type copartition struct {
	position string
	nodes    []*node
}

// repartitionTopic describes a repartition topic. Its name does not include the application ID.
type repartitionTopic struct {
	name       string
	partitions int // 0: not configured; see topicLayout.resolvePartitions
	format     stateFormat
}

// A BuilderOption configures a [Builder].
type BuilderOption func(*Builder)

// WithRocksDBExpiry makes windows, sessions and buffered records expire exactly when they do in Java's RocksDB stores.
// Use it to compare results with a Java application record by record.
//
// By default they expire as in Java's in-memory stores, except that no final result is lost, and no row that a record within
// its grace period needs. Java loses a result if stream time advances so far that its window expires at the moment it closes.
func WithRocksDBExpiry() BuilderOption { return func(b *Builder) { b.segmentedExpiry = true } }

// WithProcessorWrapper calls f for every record that an operator, processor or sink receives, for example to trace it
// (Java's ProcessorWrapper, KIP-1112). f must call process exactly once.
func WithProcessorWrapper(f func(node string, process func())) BuilderOption {
	return func(b *Builder) { b.wrapper = f }
}

// NewBuilder returns an empty Builder.
func NewBuilder(opts ...BuilderOption) *Builder {
	b := &Builder{names: map[string]*node{}, stores: map[string]*storeNode{}, topics: map[string]*node{}}
	for _, o := range opts {
		o(b)
	}
	return b
}

// node is a node of the topology. It is not generic: its start function, which adds the node to a task, knows the types
// of the records.
type node struct {
	id         int
	name       string
	kind       kind
	parents    []*node
	children   []*node
	stores     []string
	topics     []string       // the topics that a source reads
	pattern    *regexp.Regexp // matches the topics that a source reads, or nil
	target     string         // how Describe prints a sink's topic
	internal   bool           // source or sink of a repartition topic
	global     bool
	position   string
	start      func(t *streamTask, at *nodeInstance)
	reset      OffsetReset
	eventTime  bool         // a source that has a timestamp extractor
	wallClock  bool         // a source that uses the wall clock as the timestamp
	shared     bool         // a source shared by streams that read the same topics
	recordType reflect.Type // a source's record type
	grace      int64        // how long after its end the result of a window is final, used by suppressions
	hasGrace   bool
	writer     *node // the sink that feeds the source of a repartition topic
	isFilter   bool  // it passes on records unchanged, or not at all
	// wantsNullKeys is set if this node or a downstream node processes records without a key, as left and outer joins
	// do.
	wantsNullKeys bool

	// A source has these properties if its records reach a join.
	fillsTable, looksUp bool // on the table's or the stream's side of a stream-table join
	joinsRepartitioned  bool // the join also reads a repartition topic

	// See join_table_first.go.
	loadsFirst  bool // a source whose records fill a table of a join with WithTableFirst
	awaitsTable bool // such a join

	// See join_snapshot.go.
	readsChanges    bool // a source whose values are change events
	carriesSnapshot bool // such a source, or an end of a repartition topic behind it, if its records fill the table of a join

	continuesSnapshot func(ctx context.Context, value []byte) (bool, error) // see app_snapshot.go

	// See topology_wiring.go.
	joinSources  [2]*node // by wiring: the source of the repartition topic that an unnamed join of this node's stream reads
	onlySeparate bool     // Java's wiring does not have the node

	// See topology_lineage.go.
	makesTable   bool   // its records become the rows of a table
	sharesStores bool   // it writes to its stores together with other such nodes
	globalStore  string // the global table that it looks up rows in

	// See app_placement.go and app_query_location.go.
	choosesKeys bool  // a processor of the application, whose stores can have any keys
	placedLike  *node // for a source whose records are sent to the tasks of that node, whatever their keys
	remoteKeys  bool  // a source whose key serde is a serde.Remote
	plainKeys   bool  // a source whose keys have only one encoding, unlike JSON
	encodeKey   func(key any) ([]byte, error)

	// See topology_time.go. Times are in milliseconds.
	subtopology      int
	feeders          []*node // for the source of a repartition topic: the sources whose records are written to it
	awaited          bool    // such a source, if its tasks wait for the time of the upstream tasks
	inCycle          bool    // such a source, if they should wait but cannot
	carriesChanges   bool    // such a source, if it has the old and new values of rows
	delay            int64   // how far behind its time the node emits results
	waitsForWindows  bool    // it also holds them for the size of a window
	followsProcessor bool    // a processor of the application, before it in its task, may have changed timestamps
	followsCache     bool    // a cache before it in its task can hold records back
	reachesLookup    bool    // a source or a sink whose records reach a stream-table join through a repartition topic
	joinsStream      bool    // it is a stream-table join
	windowSize       int64   // of the windows of the node, or of those before it
	holdback         int64   // the sum of these delays, from the external topics to the node

	// See hooks_operator.go.
	leavesTime bool // a source whose processor finds the time of each record
	buffers    bool // a processor that holds results back until the commit
	hasClock   bool

	// See topology_holds.go.
	holds             bool    // it holds results back until its time has passed
	parks             bool    // it holds them whatever their time, so it needs no time itself
	holdsLookups      bool    // what it holds has yet to be looked up in the history of a table
	isAwaitedHolder   bool    // the time of other operators or stores waits for what it holds
	bringsHeldResults bool    // the source of a repartition topic between such a holder and such an operator
	followers         []*node // of such a holder or source: the next operators that keep a time
	acceptsLate       *int64  // the grace period of a window or a join
	windows           Windows // of an aggregation, unless they are sliding windows or sessions
	beginsJoin        bool    // it comes before one side of a stream-stream join, and has its store
	followsWindows    bool    // a suppression that has the grace period of the windows before it
	isSuppressed      bool    // a window aggregation of which a suppression emits the final results

	// See task_calls.go.
	concurrent   bool
	followsCalls bool // the node is concurrent, or downstream of such a node
	meetsResults bool // it is downstream of a concurrent node, or shares a store with a node that is
}

type kind int

const (
	sourceNode kind = iota
	processorNode
	sinkNode
)

// storeNode is a store of the topology. It is not generic: its open function, which opens the store for a task, knows
// the types of the keys and values.
type storeNode struct {
	name       string
	logged     bool
	cached     bool
	backend    StoreBackend // nil: in memory
	changelog  string       // the source topic of a table, if that serves as its changelog
	windowed   bool         // changelog records are compacted, and also deleted by retention
	uniqueKeys bool         // each key is written once, so changelog records are deleted by retention but not compacted
	versioned  bool         // the changelog is compacted only after a delay
	retention  int64        // how long windows or versions are kept, in milliseconds
	windowSize int64        // of an aggregation's windows, in milliseconds
	global     bool
	position   string
	open       func(t *streamTask) any
	stateType  reflect.Type // type of the value that open returns
	format     stateFormat
	ownBackend bool // the backend is not just the default of the topology
}

func (b *Builder) nextName(prefix string) string {
	name := fmt.Sprintf("%s%010d", prefix, b.index)
	b.index++
	return name
}

func (b *Builder) nextStoreName(prefix string) string { return b.nextName(prefix + "STATE-STORE-") }

// nodeName returns name, or a generated name with the prefix if name is empty.
func (b *Builder) nodeName(name, prefix string) string { return b.nodeNameWithSuffix(name, "", prefix) }

// nodeNameWithSuffix returns name with a suffix, or a generated name with the prefix if name is empty. As in Java, it
// advances the counter for generated names in either case, so that naming one operator does not change the generated
// names of later operators.
func (b *Builder) nodeNameWithSuffix(name, suffix, prefix string) string {
	generated := b.nextName(prefix)
	if name != "" {
		return name + suffix
	}
	return generated
}

func (b *Builder) add(n *node) *node {
	if n.position == "" {
		n.position = callerPosition()
	}
	if other, ok := b.names[n.name]; ok {
		b.fail("duplicate node name %s: already used at %s", n.name, other.position)
	}
	n.id = len(b.nodes)
	b.nodes = append(b.nodes, n)
	b.names[n.name] = n
	for _, p := range n.parents {
		p.children = append(p.children, n)
	}
	return n
}

func (b *Builder) addStore(s *storeNode) {
	if s.position == "" {
		s.position = callerPosition()
	}
	if other, ok := b.stores[s.name]; ok {
		b.fail("duplicate store name %s: already used at %s", s.name, other.position)
		return
	}
	b.stores[s.name] = s
}

// connect gives the node access to stores.
func (n *node) connect(stores ...string) {
	for _, s := range stores {
		if !slices.Contains(n.stores, s) {
			n.stores = append(n.stores, s)
		}
	}
}

// fail records an error at the position of the application's call. Build returns it.
func (b *Builder) fail(format string, args ...any) {
	b.errs = append(b.errs, fmt.Errorf("%s: "+format, append([]any{callerPosition()}, args...)...))
}

// callerPosition returns the file and line of the application's call into this package.
func callerPosition() string {
	var pcs [32]uintptr
	frames := runtime.CallersFrames(pcs[:runtime.Callers(2, pcs[:])])
	for {
		f, more := frames.Next()
		if !strings.HasPrefix(f.Function, "github.com/gregorhq/gregor/streams.") || strings.HasSuffix(f.File, "_test.go") {
			return fmt.Sprintf("%s:%d", f.File, f.Line)
		}
		if !more {
			return "?"
		}
	}
}

// serdeOrDefault returns the given serde, or the default serde of the type if it is nil.
func serdeOrDefault[T any](given serde.Serde[T]) serde.Serde[T] {
	if given == nil {
		given, _ = serde.Default[T]()
	}
	return given
}

// requireSerde is like serdeOrDefault, but records an error if the type has no default serde.
func requireSerde[T any](b *Builder, given serde.Serde[T], what string) serde.Serde[T] {
	s := serdeOrDefault(given)
	if s == nil {
		b.fail("%s needs a serde for %s: call WithSerdes on the stream or table before it", what, reflect.TypeFor[T]())
	}
	return s
}

// Build checks the topology and returns it. The returned error joins the errors from all the calls that built the
// topology, each with its file and line. The Builder must not be used afterwards.
func (b *Builder) Build() (*Topology, error) {
	if len(b.nodes) == 0 {
		b.fail("empty topology")
	}
	for _, n := range b.nodes {
		for _, s := range n.stores {
			if b.stores[s] == nil {
				b.errs = append(b.errs, fmt.Errorf("%s: node %s uses store %q, which is not part of the topology", n.position, n.name, s))
			}
		}
		if n.start == nil {
			b.errs = append(b.errs, fmt.Errorf("%s: node %s has no processor", n.position, n.name))
		}
	}
	if len(b.errs) > 0 {
		return nil, errors.Join(b.errs...)
	}
	if len(b.forks) == 0 {
		return newTopology(b).checked()
	}
	t := b.wire(javaWiring)
	t.separate = b.wire(separateWiring)
	return t.checked()
}

// requireCopartitioning declares that records with the same key must be processed by the same task, no matter which of
// the nodes they come from.
func (b *Builder) requireCopartitioning(nodes ...*node) {
	b.copartitions = append(b.copartitions, copartition{callerPosition(), nodes})
	sources := sourcesOf(nodes...)
	if slices.ContainsFunc(sources, func(n *node) bool { return n.internal }) {
		for _, n := range sources {
			n.joinsRepartitioned = true
		}
	}
}

// sourcesOf returns the sources whose records reach the nodes within a task.
func sourcesOf(nodes ...*node) []*node {
	upstream := slices.Clone(nodes)
	for i := 0; i < len(upstream); i++ {
		for _, p := range upstream[i].parents {
			if !slices.Contains(upstream, p) {
				upstream = append(upstream, p)
			}
		}
	}
	return slices.DeleteFunc(upstream, func(n *node) bool { return n.kind != sourceNode })
}
