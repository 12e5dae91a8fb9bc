// Command differential sends the same random requests to Gregor and to Apache Kafka and reports every response field
// that differs. See README.md.
package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/record"
)

var (
	texts      = flag.Bool("texts", false, "compare the text of error messages")
	duration   = flag.Duration("duration", 30*time.Minute, "how long to run all suites together")
	seed       = flag.Uint64("seed", 0, "first `seed` (0: from the clock)")
	only       = flag.String("apis", "", "run only the \"requests\" suite, with these APIs: `name,…`")
	gregor     = flag.String("gregor", "bin/gregor", "run this `binary`")
	jars       = flag.String("jars", "", "directory containing Kafka's jars")
	all        = flag.Bool("all", false, "report the differences in known.go too")
	verbose    = flag.Bool("v", false, "print every request with both responses")
	suiteNames = flag.String("suites", "", "run only these suites: `name,…`")
	noShrink   = flag.Bool("no-shrink", false, "report differences without looking for the shortest sequence")
)

// operation is one request in a sequence.
type operation struct {
	request kmsg.Request
	slot    int // if the response returns a producer id or fetch session, state stores it under this index
}

// api is an API that both systems serve.
type api struct{ key, min, max int16 }

type runner struct {
	kafka, gregor *system
	apis          []api
	dir           string
	base          int64 // the timestamp of the oldest record
	sequences     int
	requests      int
	unstable      int            // differences that could not be reproduced; for groups, sequences that ended early
	reported      map[string]int // how often each kind of difference occurred
	deadline      time.Time
	stop          chan os.Signal
}

func main() {
	flag.Parse()
	found, err := run()
	if err != nil {
		fmt.Fprintln(os.Stderr, "differential:", err)
		os.Exit(2)
	}
	if found > 0 {
		os.Exit(1)
	}
}

func run() (found int, err error) {
	chosen, shares, err := chooseSuites()
	if err != nil {
		return 0, err
	}
	dir, err := os.MkdirTemp("", "differential-")
	if err != nil {
		return 0, err
	}
	defer os.RemoveAll(dir)
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, os.Interrupt, syscall.SIGTERM)
	first := cmp.Or(*seed, uint64(time.Now().Unix()))
	covered := &coverage{map[int16]bool{}, map[int16]bool{}, map[int16]bool{}}
	for i := 0; i < len(chosen) && len(stop) == 0; i++ {
		s := chosen[i]
		r := &runner{dir: filepath.Join(dir, s.name), base: time.Now().Add(-30 * time.Minute).UnixMilli(),
			reported: map[string]int{}, stop: stop}
		*seed = first
		n, err := r.runSuite(s, *duration*time.Duration(s.share)/time.Duration(shares), covered)
		if found += n; err != nil {
			return found, err
		}
	}
	covered.print()
	fmt.Printf("\n%d differences\n", found)
	return found, nil
}

// testRequests sends sequences of requests with random field values. The requests can be for any API.
func (r *runner) testRequests() (found int, err error) {
	if err := r.findAPIs(); err != nil {
		return 0, err
	}
	for ; time.Now().Before(r.deadline) && len(r.stop) == 0; *seed++ {
		if err := r.test(r.generate(*seed)); err != nil {
			return len(r.reported), fmt.Errorf("seed %d: %w", *seed, err)
		}
	}
	fmt.Printf("\n%d requests, %d kinds of differences, %d differences that could not be reproduced\n", r.requests, len(r.reported), r.unstable)
	for _, signature := range slices.Sorted(maps.Keys(r.reported)) {
		fmt.Printf("%5d  %s\n", r.reported[signature], signature)
	}
	return len(r.reported), nil
}

// test plays a sequence and reports the differences that were not reported before.
func (r *runner) test(sequence []operation) error {
	var found []result
	err := r.play(sequence, 20*time.Millisecond, func(res result) bool {
		fresh, diverged := false, false
		for _, d := range res.differences {
			if r.reported[d.signature] == 0 {
				fresh = true
			} else {
				r.reported[d.signature]++
			}
			diverged = diverged || strings.Contains(d.path, "ErrorCode")
		}
		if fresh {
			found = append(found, res)
		}
		return diverged // the systems' states may differ now
	})
	for _, res := range found {
		i := slices.IndexFunc(res.differences, func(d difference) bool { return r.reported[d.signature] == 0 })
		if err != nil || i < 0 || len(r.stop) > 0 {
			continue
		}
		signature := res.differences[i].signature
		var short []operation
		var again result
		if short, again, err = r.shrink(sequence[:res.at+1], signature); err != nil {
			break
		}
		if again.at < 0 {
			r.unstable++
			fmt.Printf("\n=== seed %d: could not be reproduced: %s\n%s%s", *seed, signature, strings.Join(res.changes, ""), res.exchange(1))
			continue
		}
		r.report(short, again)
	}
	return err
}

// findAPIs finds the APIs and versions that both systems advertise.
func (r *runner) findAPIs() error {
	versions := map[int16]api{}
	for _, s := range []*system{r.gregor, r.kafka} {
		request := kmsg.NewPtrApiVersionsRequest()
		response, err := s.call(request)
		if err != nil {
			return err
		}
		for _, k := range response.(*kmsg.ApiVersionsResponse).ApiKeys {
			if s == r.gregor {
				versions[k.ApiKey] = api{k.ApiKey, k.MinVersion, k.MaxVersion}
			} else if v, ok := versions[k.ApiKey]; ok {
				r.apis = append(r.apis, api{k.ApiKey, max(v.min, k.MinVersion), min(v.max, k.MaxVersion)})
			}
		}
	}
	for i := range r.apis {
		if r.apis[i].key == int16(kmsg.Produce) {
			r.apis[i].min = 3 // both systems advertise older versions, but reject them (KIP-896)
		}
	}
	r.apis = slices.DeleteFunc(r.apis, func(a api) bool {
		name := kmsg.NameForKey(a.key)
		ownSuite := strings.Contains(name, "ShareGroupState") || strings.Contains(name, "Telemetry")
		return strings.HasPrefix(name, "SASL") || ownSuite ||
			*only != "" && !slices.Contains(strings.Split(*only, ","), name)
	})
	if len(r.apis) == 0 {
		return errors.New("no API to test: check -apis")
	}
	return nil
}

// weights makes some APIs occur more often in sequences. Unlisted APIs have weight 1.
var weights = map[int16]int{
	int16(kmsg.CreateTopics): 6, int16(kmsg.Produce): 10, int16(kmsg.Fetch): 6, int16(kmsg.ListOffsets): 3, int16(kmsg.JoinGroup): 10, int16(kmsg.SyncGroup): 5,
	int16(kmsg.OffsetCommit): 4, int16(kmsg.OffsetFetch): 3, int16(kmsg.Metadata): 3, int16(kmsg.IncrementalAlterConfigs): 3, int16(kmsg.InitProducerID): 3,
	int16(kmsg.DescribeConfigs): 3, int16(kmsg.DescribeGroups): 2,
}

// generate returns the sequence for a seed. Its first request creates topics.
func (r *runner) generate(seed uint64) []operation {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 0)), base: r.base}
	var choices []api
	for _, a := range r.apis {
		for range max(1, weights[a.key]) {
			choices = append(choices, a)
		}
	}
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Version, create.TimeoutMillis = 7, 5000
	for _, name := range []string{"~t0", "~t1"} {
		t := kmsg.NewCreateTopicsRequestTopic()
		t.Topic, t.NumPartitions, t.ReplicationFactor = name, 2, 1
		create.Topics = append(create.Topics, t)
	}
	sequence := []operation{{request: create}}
	for range 20 + g.IntN(40) {
		a := choices[g.IntN(len(choices))]
		version := a.max
		if g.IntN(2) == 0 {
			version = a.min + int16(g.IntN(int(a.max-a.min)+1))
		}
		sequence = append(sequence, operation{g.request(a.key, version), g.IntN(producers)})
	}
	return sequence
}

// result is a request whose responses differ.
type result struct {
	at          int // index of the request in the sequence; -1 if a difference could not be reproduced
	api         string
	differences []difference
	request     [2]kmsg.Request  // for Kafka and for Gregor: they contain different ids
	response    [2]kmsg.Response // from Kafka and from Gregor
	earlier     []string         // differences in earlier responses of the sequence, including those in known.go
	changes     []string         // the last requests that changed metadata, with their responses
}

// exchange describes the request as one system received it (0 for Kafka, 1 for Gregor), and both responses.
func (r *result) exchange(system int) string {
	return fmt.Sprintf("  %d. %s\n  Kafka:  %s\n  Gregor: %s\n", r.at+1, show(r.request[system]), show(r.response[0]), show(r.response[1]))
}

// changesMetadata reports whether a request can change metadata. A broker may not apply such a change until some time
// after it responds.
func changesMetadata(r kmsg.Request) bool {
	switch kmsg.Key(r.Key()) {
	case kmsg.CreateTopics, kmsg.DeleteTopics, kmsg.CreatePartitions, kmsg.IncrementalAlterConfigs, kmsg.AlterConfigs, kmsg.Metadata, kmsg.ElectLeaders,
		kmsg.AlterPartitionAssignments, kmsg.UpdateFeatures:
		return true
	}
	return false
}

// play sends the sequence to both systems. After each request that changes metadata, it sleeps for the given duration
// and then waits until the system has applied the change. It calls visit for each request whose responses have
// differences that known.go does not list. It ends the sequence early if visit returns true, or if the states of the
// two systems may differ from then on.
func (r *runner) play(sequence []operation, settle time.Duration, visit func(result) bool) error {
	r.sequences++
	prefix := fmt.Sprintf("d%d-", r.sequences)
	systems := [2]*system{r.kafka, r.gregor}
	states := [2]*state{newState(prefix, r.base), newState(prefix, r.base)}
	defer r.cleanUp(states)
	var stuck [2]bool
	var earlier, changes []string
	var joined time.Time // when the last JoinGroup response arrived
	var onlyInKafka emptyGroups
	for i, o := range sequence {
		if usesGroup(o.request) {
			time.Sleep(awayFromTimeouts(time.Since(joined)))
		}
		res := result{at: i, api: kmsg.NameForKey(o.request.Key())}
		var seen [2]fields
		done := make(chan struct{})
		one := func(n int) {
			defer func() { done <- struct{}{} }()
			res.request[n] = states[n].resolve(o.request)
			response, err := systems[n].call(res.request[n])
			if err != nil {
				seen[n] = fields{"connection": "closed"}
				if errors.Is(err, os.ErrDeadlineExceeded) {
					seen[n] = fields{"connection": "no response"}
				}
				return
			}
			res.response[n] = response
			states[n].learn(o.slot, o.request, response)
			seen[n] = states[n].fields(response)
			if produced, ok := response.(*kmsg.ProduceResponse); ok {
				states[n].awaitCommit(systems[n], res.request[n].(*kmsg.ProduceRequest), produced)
			}
			if asked, ok := res.request[n].(*kmsg.MetadataRequest); ok && (asked.Version < 4 || asked.AllowAutoTopicCreation) {
				awaitCreation(systems[n], asked, response.(*kmsg.MetadataResponse))
			}
			if changesMetadata(o.request) {
				time.Sleep(settle)
				if stuck[n] = !states[n].refresh(systems[n]); stuck[n] {
					fmt.Printf("\n=== seed %d: %s stopped applying metadata after %s\n", *seed, systems[n].name, show(o.request))
				}
			}
		}
		go one(0)
		go one(1)
		<-done
		<-done
		if kmsg.Key(o.request.Key()) == kmsg.JoinGroup {
			joined = time.Now()
		}
		if stuck[0] { // Kafka accepts some invalid configs that then stop its broker from applying any metadata
			return r.restartKafka()
		}
		if !r.kafka.process.Running() {
			fmt.Printf("\n=== seed %d: Kafka exited after %s\n", *seed, show(o.request))
			return r.restartKafka()
		}
		if !r.gregor.process.Running() {
			return fmt.Errorf("gregor exited after this request: %s", show(res.request[1]))
		}
		r.requests++
		if *verbose {
			fmt.Print(prefix, res.exchange(0))
		}
		res.earlier, res.changes = slices.Clip(earlier), slices.Clip(changes)
		if changesMetadata(o.request) {
			changes = append(changes[max(0, len(changes)-5):], res.exchange(1))
		}
		if !*all && seen[0]["ErrorCode"] != seen[1]["ErrorCode"] && onlyInKafka.refuses(res.request[0], res.response[0]) {
			return nil
		}
		onlyInKafka.note(res.request[0], res.response[0])
		failed := seen[0]["connection"] != "" // the states diverge if only one system carried out the request
		for _, d := range compare(res.api, seen[0], seen[1]) {
			earlier = append(earlier, fmt.Sprintf("request %d: %s", i+1, d.signature))
			if *all || !isKnown(d.signature, o.request) {
				res.differences = append(res.differences, d)
			}
			failed = failed || strings.HasSuffix(d.path, "ErrorCode") && (d.kafka == "0") != (d.gregor == "0")
		}
		for path, value := range seen[0] {
			failed = failed || strings.HasSuffix(path, "ErrorCode") && value == "-1"
		}
		if len(res.differences) > 0 && !r.kafka.isActive() {
			fmt.Printf("\n=== seed %d: Kafka's broker is fenced after %s\n", *seed, show(o.request))
			return r.restartKafka()
		}
		if len(res.differences) > 0 && visit(res) || failed || len(r.stop) > 0 {
			return nil
		}
	}
	return nil
}

// usesGroup reports whether the response depends on the members of a group.
func usesGroup(r kmsg.Request) bool {
	switch kmsg.Key(r.Key()) {
	case kmsg.JoinGroup, kmsg.SyncGroup, kmsg.Heartbeat, kmsg.LeaveGroup, kmsg.OffsetCommit, kmsg.TxnOffsetCommit, kmsg.OffsetDelete, kmsg.ListGroups,
		kmsg.DescribeGroups, kmsg.DeleteGroups:
		return true
	}
	return false
}

// awayFromTimeouts returns how long to delay a request, given the time elapsed since the last JoinGroup response. A
// member that does not send the next request within the rebalance timeout is removed, and the other members then have
// another rebalance timeout in which to rejoin. If a request arrived just as one of these timeouts expired, one system
// might have removed the member while the other had not.
func awayFromTimeouts(elapsed time.Duration) time.Duration {
	if elapsed < rebalanceTimeout/3 {
		return 0
	}
	return max(0, 4*rebalanceTimeout-elapsed)
}

// restartKafka replaces Kafka with a new cluster.
func (r *runner) restartKafka() error {
	r.kafka.stop()
	kafka, err := startKafka(*jars, filepath.Join(r.dir, fmt.Sprint("kafka-", r.sequences)))
	if err == nil {
		r.kafka = kafka
	}
	return err
}

// refresh waits until the broker has applied all metadata that was committed before the call, and until s.settled
// returns true. It returns false if that takes longer than five seconds.
func (s *state) refresh(from *system) bool {
	committed := from.committedMetadata()
	return holdsWithin(5*time.Second, 10*time.Millisecond, func() bool { return from.appliedMetadata() >= committed && s.settled(from) })
}

// awaitCreation waits until a system has created the topics named in a Metadata request. Both systems respond before
// the topics exist. If the topics cannot be created, it gives up after half a second.
func awaitCreation(in *system, request *kmsg.MetadataRequest, response *kmsg.MetadataResponse) {
	missing := func(t kmsg.MetadataResponseTopic) bool { return t.ErrorCode == 3 || t.ErrorCode == 5 }
	if !slices.ContainsFunc(response.Topics, missing) {
		return
	}
	holdsWithin(500*time.Millisecond, 5*time.Millisecond, func() bool {
		again, err := in.call(request)
		return err != nil || !slices.ContainsFunc(again.(*kmsg.MetadataResponse).Topics, missing)
	})
}

// awaitCommit waits until the records of a Produce request are below the high watermark. With acks=1, Gregor's response
// can arrive earlier, because Gregor advances the high watermark only once the records are on disk.
func (s *state) awaitCommit(in *system, request *kmsg.ProduceRequest, response *kmsg.ProduceResponse) {
	bases := map[string]int64{} // the base offsets of the batches, by topic and partition
	for _, t := range response.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode == 0 {
				bases[fmt.Sprint(t.Topic, t.TopicID, p.Partition)] = p.BaseOffset
			}
		}
	}
	for _, t := range request.Topics {
		name := t.Topic
		if request.Version >= 13 {
			name, t.Topic = strings.Replace(s.topicNames[t.TopicID], "id of ~", s.prefix, 1), ""
		} else {
			t.TopicID = [16]byte{}
		}
		for _, p := range t.Partitions {
			base, ok := bases[fmt.Sprint(t.Topic, t.TopicID, p.Partition)]
			if !ok {
				continue
			}
			end := base + int64(record.Batch(p.Records).Count())
			holdsWithin(responseTimeout, time.Millisecond, func() bool { return in.highWatermark(name, p.Partition) >= end })
		}
	}
}

// settled learns the ids of the sequence's topics. It reports whether the broker leads the partitions of the topics
// that exist, and no longer serves deleted topics.
func (s *state) settled(from *system) bool {
	request, offsets := kmsg.NewPtrMetadataRequest(), kmsg.NewPtrListOffsetsRequest()
	request.Version, offsets.Version = 12, 7
	for i := range topics {
		name := fmt.Sprint(s.prefix, "t", i)
		request.Topics = append(request.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	response, err := from.call(request)
	if err != nil {
		return true
	}
	s.learn(0, request, response)
	exists := map[string]bool{}
	for _, t := range response.(*kmsg.MetadataResponse).Topics {
		topic := kmsg.NewListOffsetsRequestTopic()
		topic.Topic = *t.Topic
		for i := range max(1, len(t.Partitions)) {
			partition := kmsg.NewListOffsetsRequestTopicPartition()
			partition.Partition, partition.Timestamp = int32(i), -2
			topic.Partitions = append(topic.Partitions, partition)
		}
		exists[topic.Topic] = t.ErrorCode == 0
		offsets.Topics = append(offsets.Topics, topic)
	}
	if response, err = from.call(offsets); err != nil {
		return true
	}
	for _, t := range response.(*kmsg.ListOffsetsResponse).Topics {
		for _, p := range t.Partitions {
			if exists[t.Topic] != (p.ErrorCode == 0) {
				return false
			}
		}
	}
	return true
}

// cleanUp deletes all topics and groups in both systems, closes the sequence's fetch sessions, and resets the brokers'
// configuration.
func (r *runner) cleanUp(states [2]*state) {
	for n, s := range []*system{r.kafka, r.gregor} {
		remove := kmsg.NewPtrDeleteTopicsRequest()
		remove.Version, remove.TimeoutMillis = 5, 5000
		metadata := kmsg.NewPtrMetadataRequest()
		metadata.Version = 7
		if response, err := s.call(metadata); err == nil {
			for _, t := range response.(*kmsg.MetadataResponse).Topics {
				if t.Topic != nil && !strings.HasPrefix(*t.Topic, "__") {
					remove.TopicNames = append(remove.TopicNames, *t.Topic)
				}
			}
		}
		_, _ = s.call(remove)
		groups := kmsg.NewPtrDeleteGroupsRequest()
		groups.Version = 2
		if response, err := s.call(kmsg.NewPtrListGroupsRequest()); err == nil {
			for _, g := range response.(*kmsg.ListGroupsResponse).Groups {
				groups.Groups = append(groups.Groups, g.Group)
			}
		}
		_, _ = s.call(groups)
		for _, open := range states[n].sessions {
			fetch := kmsg.NewPtrFetchRequest()
			fetch.Version, fetch.SessionID, fetch.SessionEpoch = 12, open.id, -1
			_, _ = s.call(fetch)
		}
		for _, name := range []string{"", "1"} {
			alter := kmsg.NewPtrAlterConfigsRequest()
			alter.Version = 2
			alter.Resources = []kmsg.AlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: name}}
			_, _ = s.call(alter)
		}
	}
}

// shrink returns a short sequence that still shows the difference, and its result. In the result, at is -1 if the
// difference could not be reproduced.
func (r *runner) shrink(sequence []operation, signature string) ([]operation, result, error) {
	fails := func(s []operation) (result, error) {
		last := result{at: -1}
		err := r.play(s, 60*time.Millisecond, func(res result) bool {
			if slices.ContainsFunc(res.differences, func(d difference) bool { return d.signature == signature }) {
				last = res
			}
			return last.at >= 0
		})
		return last, err
	}
	last, err := fails(sequence)
	if err != nil || last.at < 0 || *noShrink {
		return sequence, last, err
	}
	for size := len(sequence) / 2; size > 0; size /= 2 {
		for from := max(0, len(sequence)-1-size); ; from = max(0, from-size) {
			if from+size < len(sequence) {
				shorter := slices.Concat(sequence[:from], sequence[from+size:])
				again, err := fails(shorter)
				if err != nil {
					return sequence, last, err
				}
				if again.at >= 0 {
					sequence, last = shorter[:again.at+1], again
				}
			}
			if from == 0 || len(r.stop) > 0 {
				break
			}
		}
	}
	return sequence, last, nil
}

func (r *runner) report(sequence []operation, last result) {
	fmt.Printf("\n=== seed %d\n", *seed)
	for i, o := range sequence {
		fmt.Printf("  %d. %s\n", i+1, show(o.request))
	}
	for _, signature := range last.earlier {
		fmt.Println("  before:", signature)
	}
	for _, d := range last.differences {
		r.reported[d.signature]++
		fmt.Printf("  DIFF %s %s: Kafka %s, Gregor %s\n", last.api, d.path, d.kafka, d.gregor)
	}
	fmt.Printf("  Kafka:  %s\n  Gregor: %s\n", show(last.response[0]), show(last.response[1]))
}
