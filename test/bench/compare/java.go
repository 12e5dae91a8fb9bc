package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/gregorhq/gregor/test/bench/kafka"
	"github.com/gregorhq/gregor/test/harness"
)

// javaClient is the JVM that runs test/bench/java/Load.java. It serves all workloads and systems, so it has to warm up
// only once, and each system meets the same compiled code.
type javaClient struct {
	config
	process *harness.Process
	stderr  bytes.Buffer
	warmed  float64 // seconds of warm-up since the JVM started
	warmFor string  // the workload of the last warm-up
}

// start starts the JVM unless it is running. Its heap is that of Kafka's performance tools.
func (j *javaClient) start() (err error) {
	if j.process != nil {
		return nil
	}
	cmd := kafka.Java("-Xmx512m", "-cp", j.tool("java")+string(os.PathListSeparator)+filepath.Join(j.tool("jars"), "*"), "Load")
	j.stderr.Reset()
	cmd.Stderr = &j.stderr
	j.process, err = j.processes.start(harness.StartPiped, cmd, "")
	return err
}

// run sends a command and returns the answer. If the command fails, the JVM exits.
func (j *javaClient) run(args ...any) (figures, error) {
	words, err := j.words(args)
	if err != nil {
		return nil, err
	}
	p := j.process
	if p == nil {
		return nil, fmt.Errorf("the Java client failed on another system, and a new one would not be warm")
	}
	timeout := time.AfterFunc(loadTimeout, p.Kill)
	defer timeout.Stop()
	_, _ = fmt.Fprintln(p.Input, strings.Join(words, "\t")) // if this fails, so does the read
	line, err := p.Output.ReadString('\n')
	if err != nil {
		p.Kill()
		j.process, j.warmed, j.warmFor = nil, 0, ""
		return nil, fmt.Errorf("run the Java client with %v: %v: %s", words, p.Err(), lastLine(j.stderr.String()))
	}
	return parseFigures(line)
}
