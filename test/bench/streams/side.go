package main

import (
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"github.com/gregorhq/gregor/test/bench/prewarm"
	"github.com/gregorhq/gregor/test/bench/steady"
	"github.com/gregorhq/gregor/test/harness"
)

// patience limits each step of a pass.
const patience = 5 * time.Minute

// side is the process that runs a workload in Go or in Java. It lives for all passes, so that the JVM stays warm.
type side struct {
	node    *node
	name    string
	id      string // the application id, which is also the prefix of its topics
	state   string
	process *harness.Process
	sent    int64 // input records in all passes so far
}

// pass is the result of processing one portion of input, or of one restore.
type pass struct {
	steady.Window
	cpu    float64 // microseconds per record
	peakMB float64 // since the process started
}

func startSide(n *node, name string) (s *side, err error) {
	s = &side{node: n, name: name, id: name, state: filepath.Join(n.dir, name)}
	if n.load == restoring {
		s.id = restoring // both sides read the same changelog
	} else if err := n.create(s.id+"-in", s.id+"-out", s.id+"-table"); err != nil {
		return nil, err
	}
	count := fmt.Sprint(n.passRecords())
	var command *exec.Cmd
	if name == "go" {
		command = exec.Command(os.Args[0], "-broker", *broker, "-records", count, "-profile", *profile, "app", n.load, s.id, s.state)
	} else {
		command = exec.Command("java", "-Xmx1g", "-cp", *java, "Bench", n.load, s.id, s.state, *broker, count, fmt.Sprint(threads()))
	}
	command.Stderr = os.Stderr
	s.process, err = harness.StartPiped(command, "")
	return s, err
}

func (s *side) close() {
	_ = s.process.Input.Close()
	_ = s.process.Wait(10 * time.Second)
}

// ask sends a command, and parses the answer like fmt.Sscanf.
func (s *side) ask(command, format string, values ...any) error {
	defer time.AfterFunc(patience, s.process.Kill).Stop()
	_, err := fmt.Fprintln(s.process.Input, command)
	if err == nil {
		_, err = fmt.Fscanf(s.process.Output, format+"\n", values...)
	}
	if err != nil {
		return fmt.Errorf("the %s side did not answer %q: %w", s.name, command, err)
	}
	return nil
}

// pass prepares the input, has the application process it, and waits until the application is idle again.
func (s *side) pass() (p pass, err error) {
	written, err := s.prepare()
	if err != nil {
		return p, err
	}
	syscall.Sync() // so that this turn does not pay for the dirty pages of earlier ones
	prewarm.File(s.state+".prewarm", written)

	pid := s.process.PID()
	began, compiled := time.Now(), steady.CompilerSeconds(pid)
	var cpu, wall time.Duration
	var kib float64
	if err := s.ask("run", "took %d %d %f", &cpu, &wall, &kib); err != nil {
		return p, err
	}
	p.Seconds, p.Compiling = time.Since(began).Seconds(), max(steady.CompilerSeconds(pid)-compiled, 0)
	measured := s.node.passRecords()
	if s.node.load != restoring {
		measured -= measured / 10
		err = s.node.waitForResults(s.id, s.sent)
	}
	p.Rate, p.cpu, p.peakMB = float64(measured)/wall.Seconds(), cpu.Seconds()*1e6/float64(measured), kib*1024/1e6
	log.Printf("%s, %s: %.0f records/s, %.2f µs of CPU time per record; compiling for %.1f of %.1f s", s.node.load, s.name, p.Rate, p.cpu, p.Compiling, p.Seconds)
	return p, err
}

// prepare gives the application work for one pass. It returns about how many bytes the pass will write.
func (s *side) prepare() (float64, error) {
	if s.node.load == restoring {
		return 1.5 * float64(*restore), os.RemoveAll(s.state)
	}
	if err := s.ask("pause", "paused"); err != nil {
		return 0, err
	}
	s.sent += *records
	written := 120 * float64(*records)
	if s.node.load == rekeyJoin {
		written *= 2
		if err := s.node.fillTable(s.id+"-table", s.sent-*records, s.sent); err != nil {
			return 0, err
		}
	}
	return written, s.node.fillInput(s.id+"-in", s.sent-*records, s.sent)
}
