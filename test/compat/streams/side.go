package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/test/harness"
)

// application is a streams application that one of the sides runs.
type application struct {
	id           string // also the name of the group, and the prefix of the topics
	spec         Spec
	base         int64
	broker       string
	dir          string // for state; each side uses its own subdirectory
	staysInGroup bool   // Java remains in the group when it stops, as it does by default
}

// side is one of the two implementations of Kafka Streams, Go or Java. run starts an application.
type side interface {
	run(a application) (process, error)
}

type process interface {
	alive() error
	stop() error
}

// sessionTimeout is the same as Java's. A shorter timeout could expire on a busy machine, and records would be
// processed twice.
const sessionTimeout = 45 * time.Second

// goSide runs package streams in this process.
type goSide struct{}

type goProcess struct {
	app    *streams.App
	cancel context.CancelFunc
	done   chan struct{}
	err    error
}

func (goSide) run(a application) (process, error) {
	topology, err := build(a.spec, a.id, a.base)
	if err != nil {
		return nil, err
	}
	app, err := streams.NewApp(topology, streams.Config{ApplicationID: a.id, Brokers: []string{a.broker}, CommitInterval: 100 * time.Millisecond,
		MaxTaskIdle: a.spec.Idle, EmitInterval: -1, SessionTimeout: sessionTimeout, StateDir: filepath.Join(a.dir, "go"), CacheMaxBytes: -1, RepartitionPurgeInterval: -1,
		IgnoreUpstreamTime: a.spec.IgnoresHolds, AtLeastOnce: true}) // Java's default guarantee
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	p := &goProcess{app: app, cancel: cancel, done: make(chan struct{})}
	go func() {
		p.err = app.Run(ctx)
		close(p.done)
	}()
	return p, nil
}

func (p *goProcess) alive() error {
	select {
	case <-p.done:
		return fmt.Errorf("the Go side stopped: %w", p.err)
	default:
		return nil
	}
}

func (p *goProcess) stop() error {
	isStarting := p.app.State() == streams.StateCreated || p.app.State() == streams.StateJoining
	p.cancel()
	<-p.done
	if isStarting && errors.Is(p.err, context.Canceled) { // a part without records is done at once
		return nil
	}
	return p.err
}

// javaSide runs Kafka Streams in a JVM with Twin.java.
type javaSide struct {
	in io.WriteCloser

	mu      sync.Mutex
	answers map[string]chan string
	dead    map[string]string
	ended   error
}

// startJava starts the JVM. Its error output goes to log.
func startJava(classes string, log io.Writer) (*javaSide, error) {
	c := exec.Command("java", "-Xmx1g", "-XX:TieredStopAtLevel=1", "-cp", classes, "Twin")
	c.Stderr = log
	jvm, err := harness.StartPiped(c, "")
	if err != nil {
		return nil, err
	}
	j := &javaSide{in: jvm.Input, answers: map[string]chan string{}, dead: map[string]string{}}
	go j.listen(jvm)
	return j, nil
}

func (j *javaSide) listen(jvm *harness.Process) {
	lines := bufio.NewScanner(jvm.Output)
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		what, rest, _ := strings.Cut(lines.Text(), " ")
		id, why, _ := strings.Cut(rest, " ")
		j.mu.Lock()
		switch what {
		case "died":
			j.dead[id] = why
		case "ok", "failed":
			if what == "ok" {
				why = ""
			}
			j.answers[id] <- why
		}
		j.mu.Unlock()
	}
	err := jvm.Err()
	j.mu.Lock()
	defer j.mu.Unlock()
	j.ended = fmt.Errorf("the JVM exited: %w", errors.Join(err, lines.Err(), io.EOF))
	for _, a := range j.answers {
		close(a)
	}
}

func (j *javaSide) close() error { return j.in.Close() }

// call sends a command for an application to the JVM, and waits for the reply.
func (j *javaSide) call(id string, words ...string) error {
	answer := make(chan string, 1)
	j.mu.Lock()
	if j.ended != nil {
		defer j.mu.Unlock()
		return j.ended
	}
	j.answers[id] = answer
	_, err := fmt.Fprintln(j.in, strings.Join(words, " "))
	j.mu.Unlock()
	if err != nil {
		return err
	}
	why, ok := <-answer
	switch {
	case !ok:
		return j.ended
	case why != "":
		return fmt.Errorf("the Java side: %s", why)
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	delete(j.answers, id)
	return nil
}

type javaProcess struct {
	j     *javaSide
	id    string
	leave string
}

func (j *javaSide) run(a application) (process, error) {
	file := filepath.Join(a.dir, "topology")
	if err := os.WriteFile(file, []byte(a.spec.Lines()), 0o644); err != nil {
		return nil, err
	}
	p := &javaProcess{j, a.id, "leave"}
	words := []string{"start", a.id, file, fmt.Sprint(a.base), "bootstrap.servers=" + a.broker, "state.dir=" + filepath.Join(a.dir, "java"),
		fmt.Sprintf("max.task.idle.ms=%d", a.spec.Idle.Milliseconds())}
	if a.staysInGroup {
		p.leave = "stay"
		words = append(words, "consumer.session.timeout.ms=6000", "consumer.heartbeat.interval.ms=1000")
	}
	return p, j.call(a.id, words...)
}

func (p *javaProcess) alive() error {
	p.j.mu.Lock()
	defer p.j.mu.Unlock()
	if why, dead := p.j.dead[p.id]; dead {
		return fmt.Errorf("the Java side stopped: %s", why)
	}
	return p.j.ended
}

func (p *javaProcess) stop() error { return p.j.call(p.id, "stop", p.id, p.leave) }
