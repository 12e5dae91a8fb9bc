// Package streams is Kafka Streams for Go. A program reads records from topics; transforms, joins and aggregates them
// over time; and writes the results to other topics. State is kept in local stores, which are backed by changelog
// topics.
//
// A topology is built with a [Builder] and run by an [App]. This program counts words:
//
//	lines := streams.NewTopic("lines", serde.String, serde.String)
//	counts := streams.NewTopic("counts", serde.String, serde.Int64)
//
//	b := streams.NewBuilder()
//	words := streams.FlatMapValues(streams.StreamFrom(b, lines), func(line string, emit func(string)) {
//		for word := range strings.FieldsSeq(line) {
//			emit(word)
//		}
//	})
//	streams.GroupBy(words, func(_, word string) string { return word }).
//		Count(streams.NewKVStore("words", serde.String, serde.Int64)).
//		ToStream().To(counts)
//	topology, err := b.Build()
//	if err != nil {
//		log.Fatal(err)
//	}
//	app, err := streams.NewApp(topology, streams.Config{ApplicationID: "word-count", Brokers: []string{"localhost:9092"}})
//	if err != nil {
//		log.Fatal(err)
//	}
//	log.Fatal(app.Run(ctx))
//
// The package works with any Kafka cluster. Package streamstest tests a topology without a cluster.
//
// # Where to start
//
//   - Read: [NewTopic], [StreamFrom], [StreamFromPattern], [TableFrom], [GlobalTableFrom]
//   - Transform: [MapValues], [Map], [FlatMapValues], [SelectKey], [Stream.Filter], [MapValuesConcurrently], [Process]
//   - Join: [JoinStreamTable], [JoinStreamGlobalTable], [JoinStreams], [JoinTables], [JoinTablesOnForeignKey]
//   - Aggregate: [GroupBy], [Stream.GroupByKey], [GroupedStream.Count], [Aggregate], [CountByWindow], [AggregateByWindow]
//   - Store: [NewKVStore], [NewWindowStore], [NewSessionStore]
//   - Write: [Stream.To], [Stream.ToFunc]
//   - Run: [NewBuilder], [NewApp], [Config], [ErrorHandlers], [App.Metrics], [KVStore.Query]
//
// All options begin with With, such as [WithName].
//
// # Topics and stores
//
// A [Topic] describes a topic and its types. A [KVStore], [WindowStore] or [SessionStore] describes a state store.
// Declare each of them once, and use it for sources, sinks, processors, queries and tests. Their With methods return
// modified copies.
//
// Operators that preserve the types of a [Stream] or [Table] are methods, such as [Stream.Filter]. Operators that
// introduce a new type are functions, such as [MapValues], because methods cannot have type parameters.
//
// # State
//
// By default, stores are in memory. All state must then fit in memory, and a task reads its changelog topics from the
// beginning when it starts. To keep a store on disk instead, import package
// [github.com/gregorhq/gregor/streams/diskstore] and set [Config].StateDir:
//
//	streams.NewKVStore("words", serde.String, serde.Int64).WithBackend(diskstore.Pebble)
//
// # Null keys and values
//
// A nil pointer, slice, map or interface is written as Kafka's null, and null is read as nil. Other types, such as
// string, cannot represent null. An operator does not call your function with a null value that the parameter's type
// cannot represent: [MapValues] and [Stream.Filter] forward the record, while [Map] and [SelectKey] drop it. A null key
// that the type cannot represent is passed as the zero value. In a [Table], a null value deletes the row. To have your
// function receive nulls for any type, wrap the serde in [serde.Nullable].
//
// # Delivery guarantee
//
// Each record takes effect exactly once. Each commit writes the results, store updates and offsets in one transaction,
// and an instance that starts after a crash continues from the last commit. This covers everything in Kafka, but not
// side effects such as requests to other systems. With [Config].AtLeastOnce, there are no transactions, and the records
// since the last commit take effect again after a crash.
//
// # Compatibility with Kafka Streams
//
// The package follows Kafka Streams 4.4: it produces the same results in the same order with the same timestamps, the
// same bytes in changelog and repartition topics, and the same generated names. An application can therefore move from
// Java to Go and back with its state. The documentation of each function names its Java counterpart in parentheses, and
// describes how the two differ.
package streams
