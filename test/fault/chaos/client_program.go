package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/test/harness"
)

// clientBuilders maps the name of each program in clients/ to its build function. The function builds the program if
// its source has changed, and returns the command that runs it.
var clientBuilders = map[string]func(sources, cache string) ([]string, error){"rdkafka": buildRdkafka, "java": buildJava}

func buildRdkafka(sources, cache string) ([]string, error) {
	program, source := filepath.Join(cache, "rdkafka"), filepath.Join(sources, "rdkafka", "client.c")
	if isNewer(program, source) {
		return []string{program}, nil
	}
	return []string{program}, runTool("gcc", "-std=gnu23", "-O2", "-o", program, source, "-lrdkafka", "-lpthread")
}

func buildJava(sources, cache string) ([]string, error) {
	jars, classes := filepath.Join(cache, "jars"), filepath.Join(cache, "java")
	source := filepath.Join(sources, "java", "Client.java")
	command := []string{
		"java", "-Xmx160m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Xshare:auto", "-cp", classes + ":" + jars + "/*", "Client",
	}
	if _, err := exec.LookPath("java"); err != nil {
		return nil, err
	}
	if have, _ := filepath.Glob(filepath.Join(jars, "kafka-clients-*.jar")); have == nil {
		err := runTool("mvn", "-q", "-B", "-f", filepath.Join(sources, "java", "pom.xml"),
			"org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies", "-DoutputDirectory="+jars)
		if err != nil {
			return nil, err
		}
	}
	if isNewer(filepath.Join(classes, "Client.class"), source) {
		return command, nil
	}
	return command, runTool("javac", "-d", classes, "-cp", jars+"/*", source)
}

// isNewer reports whether a file exists and is newer than its source.
func isNewer(file, source string) bool {
	f, err := os.Stat(file)
	if err != nil {
		return false
	}
	s, err := os.Stat(source)
	return err == nil && f.ModTime().After(s.ModTime())
}

func runTool(name string, args ...string) error {
	output, err := exec.Command(name, args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s: %w: %.300s", name, err, strings.TrimSpace(string(output)))
	}
	return nil
}

// buildClients builds the clients in a comma-separated list. If the list is "all", it skips the clients that cannot be
// built.
func buildClients(list, sources, cache string, out io.Writer) (map[string][]string, error) {
	if list == "none" {
		return nil, nil
	}
	if runtime.GOOS != "linux" {
		return nil, errors.New("client programs need Linux's system-wide monotonic clock; use -clients none")
	}
	names := strings.Split(list, ",")
	if list == "all" {
		names = sortedKeys(clientBuilders)
	}
	cache, err := filepath.Abs(cache)
	if err == nil {
		err = os.MkdirAll(cache, 0o755)
	}
	if err != nil {
		return nil, err
	}
	commands := map[string][]string{}
	for _, name := range names {
		build := clientBuilders[name]
		if build == nil {
			return nil, fmt.Errorf("unknown client %q: use %s", name, strings.Join(sortedKeys(clientBuilders), ", "))
		}
		command, err := build(sources, cache)
		switch {
		case err == nil:
			commands[name] = command
		case list != "all":
			return nil, fmt.Errorf("build client %s: %w", name, err)
		default:
			fmt.Fprintf(out, "clients        skipping %s (test/fault/chaos/README.md lists what it needs): %v\n", name, err)
		}
	}
	return commands, nil
}

// clientProgram is a running program that uses librdkafka or Kafka's Java client. It prints its part of the history,
// one event per line, and reads commands from its standard input. See README.md.
type clientProgram struct {
	name    string
	history *history
	errors  *errorCounts
	onRead  func() // called for each record that the program has read
	process *harness.Process
	wrote   atomic.Bool   // a record has been acknowledged
	flushed chan struct{} // closed when every record has a response or the program has exited
	exited  chan struct{} // closed when all output has been added to the history

	consumers map[string]*consumer
	assigned  map[string]map[int32]time.Duration // by consumer; see addRead
	sends     map[value]*send                    // still pending
	commits   map[string]*commit                 // still pending
}

func newClientProgram(name string, h *history, errors *errorCounts, onRead func()) *clientProgram {
	return &clientProgram{
		name:      name,
		history:   h,
		errors:    errors,
		onRead:    onRead,
		flushed:   make(chan struct{}),
		exited:    make(chan struct{}),
		consumers: map[string]*consumer{},
		assigned:  map[string]map[int32]time.Duration{},
		sends:     map[value]*send{},
		commits:   map[string]*commit{},
	}
}

// startProgram starts a client program. log is the path of the file that receives the program's standard error.
func (w *workload) startProgram(env environment, name string, command []string, producer int32, perSecond float64, seed uint64, log string) error {
	p := newClientProgram(name, w.history, &w.errors, func() { w.reads.Add(1) })
	line := append(slices.Clone(command),
		strings.Join(w.seeds, ","), topic, strconv.Itoa(int(w.partitions)), strconv.FormatInt(w.history.startNanos, 10),
		strconv.Itoa(int(producer)), strconv.FormatFloat(perSecond, 'f', 3, 64), strconv.FormatUint(seed%1_000_000, 10))
	var err error
	p.process, err = harness.StartPiped(harness.Detached(env.clientCommand(name, line)), log)
	if err != nil {
		return fmt.Errorf("start client %s: %w", name, err)
	}
	w.programs = append(w.programs, p)
	go func() {
		defer close(p.exited)
		p.readOutput(p.process.Output)
		if err := p.process.Err(); err != nil {
			p.errors.add(name, fmt.Errorf("the program failed: %w", err))
		}
	}()
	return nil
}

func (p *clientProgram) send(command string) { _, _ = io.WriteString(p.process.Input, command+"\n") }

// readOutput adds all events that the program prints to the history.
func (p *clientProgram) readOutput(output io.Reader) {
	flushed := sync.OnceFunc(func() { close(p.flushed) })
	defer flushed()
	lines := bufio.NewScanner(output)
	for lines.Scan() {
		var e event
		err := json.Unmarshal(lines.Bytes(), &e)
		if err == nil && e.Kind == "flushed" {
			flushed()
			continue
		}
		p.history.locked(func() {
			if err == nil {
				err = p.handle(e)
			}
			if err != nil {
				p.history.Unexpected = append(p.history.Unexpected, fmt.Sprintf("invalid output from %s: %q: %v", p.name, lines.Text(), err))
			}
		})
	}
}

// event is a line that a client program prints.
type event struct {
	Kind   string          `json:"kind"`
	Client string          `json:"client"`
	Data   json.RawMessage `json:"data"`
}

// handle adds an event to the history. The caller holds the history's lock.
func (p *clientProgram) handle(e event) error {
	switch e.Kind {
	case "send":
		return p.handleSend(e.Data)
	case "commit":
		return p.handleCommit(e.Data)
	case "read":
		return p.handleRead(e.Client, e.Data)
	}
	var data struct {
		Group     string        `json:"group"`
		Partition int32         `json:"partition"`
		At        time.Duration `json:"at"`
		Lost      bool          `json:"lost"`
		Text      string        `json:"text"`
	}
	if err := json.Unmarshal(e.Data, &data); err != nil {
		return err
	}
	switch e.Kind {
	case "consumer":
		c := &consumer{Name: e.Client, Group: data.Group}
		p.consumers[e.Client], p.assigned[e.Client] = c, map[int32]time.Duration{}
		p.history.Consumers = append(p.history.Consumers, c)
	case "assigned":
		c := p.consumers[e.Client]
		if c == nil {
			return errors.New("unknown consumer")
		}
		p.assigned[e.Client][data.Partition] = data.At
		p.history.assign(c.Group, e.Client, data.Partition, data.At)
	case "revoked":
		p.history.revoke(e.Client, data.Partition, data.At, data.Lost)
	case "error":
		p.errors.add(p.name, errors.New(data.Text))
	case "unexpected":
		p.history.Unexpected = append(p.history.Unexpected, e.Client+": "+data.Text)
	default:
		return errors.New("unknown event kind")
	}
	return nil
}

func (p *clientProgram) handleSend(data json.RawMessage) error {
	var s send
	if err := json.Unmarshal(data, &s); err != nil {
		return err
	}
	started := p.sends[s.Value]
	switch {
	case started == nil && s.Outcome == pending:
		p.sends[s.Value] = &s
		p.history.Sends = append(p.history.Sends, &s)
	case started == nil || s.Outcome == pending:
		return errors.New("a send must be reported once as pending, then once with its outcome")
	default:
		*started = s
		if s.Outcome == acked {
			p.wrote.Store(true)
		}
		delete(p.sends, s.Value)
	}
	return nil
}

func (p *clientProgram) handleCommit(data json.RawMessage) error {
	var c commit
	if err := json.Unmarshal(data, &c); err != nil {
		return err
	}
	key := fmt.Sprint(c.Member, c.Partition)
	if c.End == 0 {
		p.commits[key] = &c
		p.history.Commits = append(p.history.Commits, &c)
		return nil
	}
	if p.commits[key] == nil {
		return errors.New("got the result of a commit that never started")
	}
	*p.commits[key] = c
	delete(p.commits, key)
	return nil
}

func (p *clientProgram) handleRead(client string, data json.RawMessage) error {
	var r read
	if err := json.Unmarshal(data, &r); err != nil {
		return err
	}
	c := p.consumers[client]
	if c == nil {
		return errors.New("unknown consumer")
	}
	c.addRead(r, p.assigned[client])
	p.onRead()
	return nil
}

// awaitPrograms waits until each client program has written a record. Java's producer never gets a producer id if its first
// request for one fails in the TLS handshake, as it does when a stale name leads to another node (KAFKA-20237).
func (w *workload) awaitPrograms(ctx context.Context) error {
	for _, p := range w.programs {
		if err := p.process.Await(ctx, harness.Patience, harness.Until(p.name+" has written a record", p.wrote.Load)); err != nil {
			return err
		}
	}
	return nil
}

// flushPrograms stops the producers of all client programs and waits until they have received a response for every
// record.
func (w *workload) flushPrograms(ctx context.Context) error {
	for _, p := range w.programs {
		p.send("flush")
	}
	for _, p := range w.programs {
		select {
		case <-p.flushed:
		case <-ctx.Done():
			return fmt.Errorf("flush the %s producer: %w", p.name, ctx.Err())
		}
	}
	return nil
}

// stopPrograms stops all client programs, and kills those that take longer than 20 s to exit.
func (w *workload) stopPrograms() {
	for _, p := range w.programs {
		p.send("stop")
	}
	for _, p := range w.programs {
		select {
		case <-p.exited:
		case <-time.After(20 * time.Second):
			p.process.Kill()
			<-p.exited
		}
	}
}
