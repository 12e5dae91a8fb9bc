//go:build integration

package operations

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/test/harness"
)

// erase runs the command for all topics at once, and returns its answers by topic.
func (p *people) erase(done bool) map[string]wire.Erased {
	p.Helper()
	var commands sync.WaitGroup
	for _, topic := range peopleTopics {
		commands.Go(func() {
			timeout := 80 * time.Second
			if !done {
				timeout = 3 * time.Second
			}
			if _, err := p.Try(fmt.Sprintf("gregor topic erase %s --key %s --yes --timeout %v -o json >%[1]s.json", topic.name, erasedKey, timeout)); done != (err == nil) {
				p.Errorf("the erasure in %s ended with the error %v", topic.name, err)
			}
		})
	}
	commands.Wait()
	answers := map[string]wire.Erased{}
	for _, topic := range peopleTopics {
		var answer wire.Erased
		p.Check(json.Unmarshal([]byte(p.Run("cat %s.json", topic.name)), &answer))
		if answers[topic.name] = answer; answer.Done != done || done && len(answer.Found) != int(topic.partitions) {
			p.Fatalf("the answer for %s is %+v", topic.name, answer)
		}
	}
	return answers
}

func (p *people) searchAll(pattern *regexp.Regexp) findings {
	found := searchDisks(p.cluster, pattern, p.Nodes...)
	maps.Copy(found, searchBucket(p.cluster, pattern, p.store))
	return found
}

// expectFindable shows that the search works: it must find each value and header, and each codec in each kind of place.
func (p *people) expectFindable() {
	places := map[string]string{}
	for name, matches := range p.searchAll(erasedValues) {
		for _, match := range matches {
			places[match] += name + " "
		}
	}
	byCodec := make([]string, len(codecs))
	for _, r := range p.written {
		for _, mark := range erasedValues.FindAllString(recordText(r), -1) {
			if byCodec[r.Attrs.CompressionType()] += places[mark]; places[mark] == "" {
				p.Fatalf("the search misses %s of %s before the erasure", mark, r.Topic)
			}
		}
	}
	for codec, names := range byCodec {
		for _, place := range []string{`/tiered/`, `/data-0/\S*\.log`, `/data-1/\S*\.log`, `/data-2/\S*\.log`, `journal`} {
			if !regexp.MustCompile(place).MatchString(names) {
				p.Fatalf("the search finds no batch with the codec %d in %s before the erasure", codec, place)
			}
		}
	}
}

// searchWhenReady starts a node, and freezes it for a search as soon as it is ready.
func (p *people) searchWhenReady(n *node) findings {
	n.Launch()
	p.Check(harness.AwaitEvery(p.Context(), 2*time.Millisecond, harness.Patience, func() error {
		if !n.Running() {
			p.Fatal("the node has exited")
		}
		return n.Ready()
	}))
	p.Check(n.Process.Signal(syscall.SIGSTOP))
	found := searchDisks(p.cluster, erasedValues, n)
	p.Check(n.Process.Signal(syscall.SIGCONT))
	return found
}

func TestErasureLeavesNothing(t *testing.T) {
	t.Parallel()
	p := startPeople(t)
	p.fill()
	endFirst, endSecond := p.begin(), p.begin()
	p.expectFindable()

	down := p.Nodes[0]
	down.Kill()
	p.write(p.producer(), erasedKey, "bob") // waits for new leaders
	p.Eventually("the erasures are recorded, and wait for the node", func() bool {
		return !slices.ContainsFunc(slices.Collect(maps.Values(p.erase(false))), func(e wire.Erased) bool {
			return !e.Recorded || !strings.Contains(strings.Join(e.Waiting, " "), "node 0 is down")
		})
	})
	awaitNothing(p.cluster, "the running nodes have erased the values", func() findings { return searchDisks(p.cluster, erasedValues, p.Nodes[1:]...) })
	endFirst(true)
	endSecond(false)
	p.fillSegment("bob") // so that the tombstones go to the bucket
	p.expectTombstones()
	if len(searchDisks(p.cluster, erasedValues, down)) == 0 {
		t.Fatal("the node that is down has nothing to erase")
	}
	expectNothing(p.cluster, "when the node is back", p.searchWhenReady(down))
	awaitNothing(p.cluster, "the erasure has ended by itself", func() findings { return p.searchAll(erasedKeys) })
	expectNothing(p.cluster, "after the first erasure", p.searchAll(erasedValues))

	// The key comes back, and this erasure empties the ends of the logs.
	p.fillSegment(erasedKey)
	for topic, answer := range p.erase(true) {
		if len(answer.Unreached) > 0 {
			t.Errorf("%s has no other copies, but the command names %q", topic, answer.Unreached)
		}
	}
	expectNothing(p.cluster, "when the command has ended", p.searchAll(erasedValues))
	awaitNothing(p.cluster, "the tombstones have expired", func() findings { return p.searchAll(erasedKeys) })
	p.expectClientsReadOn()
}

// expectTombstones checks that consumers get the key's tombstones, and none of its values.
func (p *people) expectTombstones() {
	for _, topic := range peopleTopics {
		told := map[int32]bool{}
		for at, value := range p.Read(topic.name) {
			if value == "" {
				told[at.Partition] = true
			} else if erasedValues.MatchString(value) {
				p.Fatalf("a consumer gets %.20s at %v", value, at)
			}
		}
		if len(told) != int(topic.partitions) {
			p.Errorf("%s has tombstones only in %v", topic.name, told)
		}
	}
}

// expectClientsReadOn has all clients read to the end, and then a record that is written while they wait there.
func (p *people) expectClientsReadOn() {
	var readers sync.WaitGroup
	clients := map[string]driver{}
	for _, name := range clientNames {
		client := drive(p.cluster, name)
		clients[name] = client
		readers.Go(func() { p.expectKept(name, client, "", 0) })
	}
	readers.Wait()
	from := len(p.written)
	p.write(p.producer(), "bob")
	for name, client := range clients {
		readers.Go(func() { p.expectKept(name, client, "", from) })
	}
	readers.Wait()
}

func TestErasureSurvivesARestore(t *testing.T) {
	t.Parallel()
	p := startPeople(t)
	p.Eventually("the backup runs", p.Succeeds("gregor backup start"))
	p.fill()
	p.Eventually("the transactions have ended", p.Succeeds("gregor txn list >list && ! grep -iE 'ongoing|prepare' list"))
	p.Run("gregor backup now --timeout 80s")
	restore := fmt.Sprintf("gregor restore --from '%s' --time %s", p.store.URL, time.Now().Format(time.RFC3339Nano))

	answers := p.erase(true)
	expectNothing(p.cluster, "when the command has ended", searchDisks(p.cluster, erasedValues, p.Nodes...))
	held := p.expectNamed(answers)
	newCopies := func() findings {
		found := p.searchAll(erasedValues)
		maps.DeleteFunc(found, func(name string, _ []string) bool { return held[name] != nil })
		return found
	}

	for _, topic := range peopleTopics {
		p.Run("%s --topic %s --as copy-%[2]s", restore, topic.name)
	}
	p.expectKept("the reader of a restored topic", drive(p.cluster, "franz-go"), "copy-", 0)
	awaitNothing(p.cluster, "the restored topics' objects have no erased values", newCopies)

	for _, n := range p.Nodes {
		n.Kill()
		p.Check(os.RemoveAll(n.Dir))
	}
	p.Nodes = p.Nodes[:1]
	p.Run("%s --data-dir data-0", restore)
	expectNothing(p.cluster, "after the restore", searchDisks(p.cluster, erasedValues, p.Nodes...))
	p.Nodes[0].Start()
	p.expectKept("the reader of the restored cluster", drive(p.cluster, "franz-go"), "", 0)
	awaitNothing(p.cluster, "the restored cluster has erased its copies of the objects", newCopies)
}

// expectNamed checks that the answers name each object with an erased value, or its directory. It returns those objects.
func (p *people) expectNamed(answers map[string]wire.Erased) findings {
	var named []string
	for _, answer := range answers {
		named = append(named, regexp.MustCompile(`[^ ,]+/[^ ,]*`).FindAllString(strings.Join(answer.Unreached, " "), -1)...)
	}
	held := searchBucket(p.cluster, erasedValues, p.store)
	p.Find(strings.Join(held.names(), " "), "/backup/packs/.*/tiered/")
	for _, object := range held.names() {
		if !slices.ContainsFunc(named, func(name string) bool { return strings.HasPrefix(object, name) }) {
			p.Errorf("the command does not name %s, which has %s", object, held[object][0])
		}
	}
	return held
}
