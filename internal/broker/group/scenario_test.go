package group

import (
	"flag"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/group/grouptest"
	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/test/simulation/sim"
)

var rewrite = flag.Bool("rewrite", false, "rewrite the expected output in testdata")

// TestScenarios runs the scenarios in testdata. Each line is a command, and the lines after it that start with two
// spaces are the expected output. Each command is documented on the scenario method that implements it.
func TestScenarios(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no scenarios: %v", err)
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
			data, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			got := runScenario(t, string(data))
			if got == string(data) {
				return
			}
			if *rewrite {
				if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
					t.Fatal(err)
				}
				return
			}
			t.Errorf("%s: got\n%s", file, got)
		})
	}
}

// TestNewCoordinatorReplacesMissingLeader covers a group leader that leaves while a new member waits for its first
// generation. The new member becomes the leader, but has not been written to the log as a member yet. If the
// coordinator then changes and the new member does not rejoin, the next coordinator must choose another leader.
// Otherwise, all members would wait forever for the missing leader's assignment.
func TestNewCoordinatorReplacesMissingLeader(t *testing.T) {
	s := newScenario(t)
	for _, line := range []string{"config delay=0ms", "join A v=3", "sync A assign=A:1", "join B v=3", "join C v=4", "leave A", "resign"} {
		s.do(line)
	}
	s.elect(command{})
	s.world.Run(100 * time.Microsecond) // D must join before the coordinator removes A
	s.do("join D v=3")
	s.output = nil
	s.do("sync D assign=D:1")
	if want := `D synced: NONE consumer range "1"`; !slices.Equal(s.output, []string{want}) {
		t.Errorf("got %q, want %q", s.output, want)
	}
}

func runScenario(t testing.TB, script string) string {
	s := newScenario(t)
	var out strings.Builder
	for line := range strings.Lines(script) {
		if strings.HasPrefix(line, "  ") {
			continue
		}
		out.WriteString(line)
		if command := strings.TrimSpace(line); command != "" && command[0] != '#' {
			s.do(command)
			for _, line := range s.output {
				out.WriteString("  " + s.replaceIDs(line) + "\n")
			}
			s.output = nil
		}
	}
	return out.String()
}

// scenario is a coordinator of one partition, with its log, topics and clients.
type scenario struct {
	t        testing.TB
	world    *sim.World
	service  *Service
	log      *grouptest.Log
	printed  int // how many of the log's batches have been printed
	topics   *grouptest.Topics
	ids      map[string]string       // the current member id of each client
	gens     map[string]int32        // the current generation or member epoch of each client
	names    []string                // pairs of a member id and its name in the output
	taken    map[string]int          // how many member ids each client has received
	confirms []func(kafka.ErrorCode) // outstanding requests to the transaction coordinator
	output   []string
}

func newScenario(t testing.TB) *scenario {
	s := &scenario{
		t: t, world: sim.New(1), topics: grouptest.NewTopics(map[string]int32{"t": 3, "u": 1}),
		ids: map[string]string{}, gens: map[string]int32{}, taken: map[string]int{},
	}
	s.log = &grouptest.Log{Epoch: 1, Later: func(f func()) { s.world.Schedule(time.Millisecond, f) }}
	s.service = NewService(s.world, defaultConfig(), s.topics, slog.New(slog.DiscardHandler))
	s.service.Elect(0, 1, s.log)
	s.world.Run(10 * time.Millisecond)
	return s
}

func (s *scenario) print(format string, args ...any) {
	s.output = append(s.output, fmt.Sprintf(format, args...))
}

// replaceIDs replaces member ids with the client's name and a number.
func (s *scenario) replaceIDs(text string) string {
	for i := 0; i < len(s.names); i += 2 {
		text = strings.ReplaceAll(text, s.names[i], s.names[i+1])
	}
	return text
}

// remember stores the member id and generation that a client has received.
func (s *scenario) remember(client, id string, generation int32) {
	s.ids[client] = id
	if generation >= 0 {
		s.gens[client] = generation
	}
}

func (s *scenario) name(client, id string) {
	if id != "" && !slices.Contains(s.names, id) {
		s.taken[client]++
		s.names = append(s.names, id, client+strconv.Itoa(s.taken[client]))
	}
}

// idOf returns the member id for a name in the output, or a client's current member id.
func (s *scenario) idOf(name string) string {
	for i := 0; i < len(s.names); i += 2 {
		if s.names[i+1] == name {
			return s.names[i]
		}
	}
	if id, ok := s.ids[name]; ok {
		return id
	}
	return ""
}

// command is a command with its arguments, and options of the form key=value.
type command struct {
	words   []string
	options map[string]string
}

func (c command) text(key, otherwise string) string {
	if v, ok := c.options[key]; ok {
		return v
	}
	return otherwise
}

func (c command) number(key string, otherwise int) int {
	if v, ok := c.options[key]; ok {
		n, err := strconv.Atoi(v)
		if err != nil {
			panic(err)
		}
		return n
	}
	return otherwise
}

func (c command) list(key, otherwise string) []string {
	text := c.text(key, otherwise)
	if text == "" {
		return nil
	}
	return strings.Split(text, ",")
}

func (c command) optional(key string) *string {
	if v, ok := c.options[key]; ok {
		return &v
	}
	return nil
}

func (c command) word(i int) string {
	if i < len(c.words) {
		return c.words[i]
	}
	return ""
}

func (s *scenario) do(line string) {
	fields := strings.Fields(line)
	cmd := command{options: map[string]string{}}
	for _, f := range fields[1:] {
		if key, value, ok := strings.Cut(f, "="); ok {
			cmd.options[key] = value
		} else {
			cmd.words = append(cmd.words, f)
		}
	}
	verbs := map[string]func(command){
		"join": s.join, "sync": s.sync, "heartbeat": s.heartbeat, "leave": s.leave, "commit": s.commit, "fetch": s.fetch,
		"txn-commit": s.txnCommit, "confirm": s.confirm, "marker": s.marker,
		"offset-delete": s.offsetDelete, "delete": s.delete, "describe": s.describe, "list": s.list, "run": s.run,
		"elect": s.elect, "resign": s.resign, "hold": s.hold, "release": s.release, "refuse": s.refuse, "log": s.showLog,
		"topic": s.topic, "config": s.config, "keep-alive": s.keepAlive, "beat": s.beat,
		"describe-consumer": s.describeConsumer,
	}
	verb := verbs[fields[0]]
	if verb == nil {
		s.t.Fatalf("no such command: %s", line)
	}
	verb(cmd)
	if fields[0] != "run" {
		s.world.Run(10 * time.Millisecond)
	}
}

// run 3s: lets time pass.
func (s *scenario) run(c command) {
	d, err := time.ParseDuration(c.word(0))
	if err != nil {
		s.t.Fatal(err)
	}
	start := s.world.Now()
	for s.world.Now().Sub(start) < d { // advance in steps, so that each output line gets a timestamp
		before := len(s.output)
		s.world.Run(min(100*time.Millisecond, d-s.world.Now().Sub(start)))
		for i := before; i < len(s.output); i++ {
			s.output[i] = fmt.Sprintf("after %v: %s", s.world.Now().Sub(start).Round(100*time.Millisecond), s.output[i])
		}
	}
}

// elect: starts a new coordinator, which knows only what is in the log. With t=0, topic t is deleted at the same time.
func (s *scenario) elect(c command) {
	s.log.Epoch++ // no lock is needed: everything runs in this goroutine
	s.service.Elect(0, s.log.Epoch, s.log)
	if c.text("t", "") == "0" {
		s.topic(command{words: []string{"t", "0"}})
	}
}

// resign: this node no longer leads the partition.
func (s *scenario) resign(command) { s.service.Resign(0) }

// hold: the log commits nothing until the "release" command.
func (s *scenario) hold(command) { s.log.Held = true }

func (s *scenario) release(command) {
	s.log.Held = false
	s.log.Commit()
}

// refuse MESSAGE_TOO_LARGE: the next append fails with this error.
func (s *scenario) refuse(c command) {
	s.log.Refuse = errorNamed(c.word(0))
}

// topic t 3: creates topic t with three partitions, or adds partitions to it. topic t 0: deletes it. With quiet=1,
// the coordinator is not notified.
func (s *scenario) topic(c command) {
	count, _ := strconv.Atoi(c.word(1))
	if count == 0 || s.topics.Partitions[c.word(0)] == 0 {
		s.topics.Incarnations[c.word(0)]++
	}
	s.topics.Partitions[c.word(0)] = int32(count)
	s.topics.Changes++
	if count == 0 && c.text("quiet", "") == "" {
		s.service.TopicsDeleted(c.word(0))
	}
}

// config size=2 delay=0ms downgrade=0: starts a coordinator with a different configuration. It must be the first
// command. With downgrade=0, consumer groups do not become classic groups again.
func (s *scenario) config(c command) {
	config := defaultConfig()
	config.Consumer.Classic.MaxSize = c.number("size", config.Consumer.Classic.MaxSize)
	config.Consumer.MaxSize = c.number("size", config.Consumer.MaxSize)
	config.Consumer.Downgrade = c.number("downgrade", 1) == 1
	if delay, err := time.ParseDuration(c.text("delay", "3s")); err == nil {
		config.Consumer.Classic.InitialRebalanceDelay = delay
	}
	s.service.Resign(0)
	s.service = NewService(s.world, config, s.topics, slog.New(slog.DiscardHandler))
	s.elect(c)
}

// log: prints the records that were written since the last "log" command. It decodes offset and classic group records
// with kmsg rather than with this package's functions, which are under test.
func (s *scenario) showLog(command) {
	for ; s.printed < len(s.log.Batches); s.printed++ {
		var records []string
		b, transaction := s.log.Batches[s.printed], ""
		if b.Transactional() {
			transaction = fmt.Sprintf("producer %d epoch %d: ", b.Producer().ID, b.Producer().Epoch)
		}
		if m, ok := b.Marker(); ok {
			s.print("%scommit %v in epoch %d", transaction, m.Commit, m.CoordinatorEpoch)
			continue
		}
		_ = b.Records(record.Decompression{MaxBytes: 1 << 20}, func(r record.Record) error {
			if member.KeyKind(r.Key) > 2 {
				records = append(records, s.showConsumerRecord(r.Key, r.Value))
			} else {
				records = append(records, showRecord(r.Key, r.Value))
			}
			return nil
		})
		s.print("%s%s", transaction, strings.Join(records, " + "))
	}
}

func showRecord(key, value []byte) string {
	if key[1] == 1 {
		var k kmsg.OffsetCommitKey
		if err := k.ReadFrom(key); err != nil {
			return err.Error()
		}
		name := fmt.Sprintf("offset %s %s/%d", k.Group, k.Topic, k.Partition)
		if value == nil {
			return name + " deleted"
		}
		var v kmsg.OffsetCommitValue
		if err := v.ReadFrom(value); err != nil {
			return err.Error()
		}
		text := fmt.Sprintf("%s = v%d %d", name, v.Version, v.Offset)
		if v.Version >= 3 {
			text += fmt.Sprintf(" epoch %d", v.LeaderEpoch)
		}
		if v.Version == 1 {
			text += fmt.Sprintf(" expires +%d", v.ExpireTimestamp-v.CommitTimestamp)
		}
		return text + fmt.Sprintf(" %q", v.Metadata)
	}
	var k kmsg.GroupMetadataKey
	if err := k.ReadFrom(key); err != nil {
		return err.Error()
	}
	if value == nil {
		return "group " + k.Group + " deleted"
	}
	var v kmsg.GroupMetadataValue
	if err := v.ReadFrom(value); err != nil {
		return err.Error()
	}
	text := fmt.Sprintf("group %s = v%d generation %d type %s protocol %s leader %s", k.Group, v.Version, v.Generation,
		v.ProtocolType, show(v.Protocol), show(v.Leader))
	for _, m := range v.Members {
		text += fmt.Sprintf(" [%s instance %s client %s%s session %d rebalance %d metadata %q assignment %q]", m.MemberID,
			show(m.InstanceID), m.ClientID, m.ClientHost, m.SessionTimeoutMillis, m.RebalanceTimeoutMillis, m.Subscription,
			m.Assignment)
	}
	return text
}

func show(s *string) string {
	if s == nil {
		return "null"
	}
	return *s
}

// errorNamed returns the error with a name such as NOT_COORDINATOR.
func errorNamed(name string) kafka.ErrorCode {
	for code := kafka.ErrorCode(-1); code < 200; code++ {
		if code.Error() == name {
			return code
		}
	}
	panic("no such error: " + name)
}

func code(n int16) string { return kafka.ErrorCode(n).Error() }
