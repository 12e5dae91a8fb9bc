package main

import (
	"crypto/rand"
	"encoding/binary"
	"encoding/json"
	"io"
	"net/http"
	"os/exec"
	"sync/atomic"
)

const streamType = "application/vnd.docker.multiplexed-stream"

// frames writes standard output in the format of Docker's streams.
type frames struct{ to io.Writer }

func (f frames) Write(data []byte) (int, error) {
	header := binary.BigEndian.AppendUint32([]byte{1, 0, 0, 0}, uint32(len(data)))
	_, err := f.to.Write(append(header, data...))
	return len(data), err
}

// execution is a further command in a running container.
type execution struct {
	command *exec.Cmd
	status  atomic.Pointer[int] // nil until it has exited
}

func (e *engine) createExecution(c *container, w http.ResponseWriter, r *http.Request) error {
	var request config
	if err := json.NewDecoder(r.Body).Decode(&request); err != nil {
		return err
	}
	id := rand.Text()
	e.mu.Lock()
	e.executions[id] = &execution{command: c.command(request.Cmd)}
	e.mu.Unlock()
	reply(w, http.StatusCreated, object{"Id": id})
	return nil
}

// start takes over the connection for the command's output.
func (x *execution) start(w http.ResponseWriter, r *http.Request) error {
	_, _ = io.Copy(io.Discard, r.Body)
	conn, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return err
	}
	defer conn.Close()
	status := "200 OK"
	if r.Header.Get("Upgrade") != "" {
		status = "101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp"
	}
	_, _ = io.WriteString(conn, "HTTP/1.1 "+status+"\r\nContent-Type: "+streamType+"\r\n\r\n")
	x.command.Stdout, x.command.Stderr = frames{conn}, frames{conn}
	_ = x.command.Run() // inspect reports the status
	x.status.Store(new(x.command.ProcessState.ExitCode()))
	return nil
}

func (x *execution) inspect(w http.ResponseWriter, _ *http.Request) error {
	status := x.status.Load()
	reply(w, http.StatusOK, object{"Running": status == nil, "ExitCode": status})
	return nil
}
