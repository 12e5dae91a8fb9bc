package main

import (
	"archive/tar"
	"bufio"
	"cmp"
	"compress/gzip"
	"crypto/sha256"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"
)

type container struct {
	id, root, address, logFile string
	config                     config
	ports                      map[string][]object // as in the API

	process atomic.Pointer[exec.Cmd] // nil before the start
	exited  chan struct{}
}

// prepare copies the image, and adds what an engine adds to it.
const prepare = `
cp -a "$IMAGE" "$ROOT"
mkdir -p "$ROOT/proc" "$ROOT/dev"
touch "$ROOT/dev/null"
mount --bind /dev/null "$ROOT/dev/null"
printf '127.0.0.1 localhost\n%s %s\n' "$ADDRESS" "$NAME" >"$ROOT/etc/hosts"
ip netns add "$NAME"
ip link add "v$NAME" master bridge up type veth peer name eth0 netns "$NAME"
ip -n "$NAME" address add "$ADDRESS/24" dev eth0
ip -n "$NAME" link set eth0 up
ip -n "$NAME" link set lo up`

func (e *engine) newContainer(number int, requested config) (*container, error) {
	id := fmt.Sprintf("%x", sha256.Sum256([]byte(strconv.Itoa(number))))
	c := &container{id: id, root: filepath.Join(e.dir, id[:12]), address: fmt.Sprint("10.0.0.", 10+number),
		logFile: filepath.Join(e.dir, id[:12]+".log"), config: requested, ports: map[string][]object{}, exited: make(chan struct{})}
	c.config.Hostname = id[:12]
	c.config.User = cmp.Or(requested.User, e.image.User)
	c.config.WorkingDir = cmp.Or(requested.WorkingDir, e.image.WorkingDir)
	c.config.Env = slices.Concat(e.image.Env, requested.Env)
	c.config.Healthcheck = e.image.Healthcheck
	if len(requested.Entrypoint) == 0 {
		c.config.Entrypoint = e.image.Entrypoint
	}
	if len(requested.Entrypoint)+len(requested.Cmd) == 0 {
		c.config.Cmd = e.image.Cmd
	}
	command := exec.Command("sh", "-ec", prepare)
	command.Env = append(os.Environ(), "IMAGE="+e.rootfs, "ROOT="+c.root, "ADDRESS="+c.address, "NAME="+c.config.Hostname)
	if out, err := command.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("prepare the container: %w: %s", err, out)
	}
	return c, nil
}

// publish maps a free port to one of the container, such as "9092/tcp".
func (c *container) publish(port string) error {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	number, _, _ := strings.Cut(port, "/")
	c.ports[number+"/tcp"] = []object{{"HostIp": "0.0.0.0", "HostPort": strconv.Itoa(listener.Addr().(*net.TCPAddr).Port)}}
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go relay(client, net.JoinHostPort(c.address, number))
		}
	}()
	return nil
}

func relay(client net.Conn, to string) {
	defer client.Close()
	server, err := net.Dial("tcp", to)
	if err != nil {
		return
	}
	go func() {
		_, _ = io.Copy(server, client)
		server.Close()
	}()
	_, _ = io.Copy(client, server)
}

// command returns a command that runs in the container. Its first process has the id 1, and the others end with it.
func (c *container) command(args []string) *exec.Cmd {
	user, group, _ := strings.Cut(c.config.User, ":")
	enter := []string{"netns", "exec", c.config.Hostname, "unshare", "--uts", "sh", "-ec", `hostname "$0"; exec env -i "$@"`,
		c.config.Hostname}
	isolate := []string{"/usr/bin/unshare", "--pid", "--fork", "--kill-child", "--mount-proc", "--root", c.root,
		"--wd", c.config.WorkingDir, "--setuid", user, "--setgid", group, "--"}
	command := exec.Command("ip", slices.Concat(enter, c.config.Env, isolate, args)...)
	command.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	return command
}

func (c *container) start(w http.ResponseWriter, _ *http.Request) error {
	output, err := os.Create(c.logFile)
	if err != nil {
		return err
	}
	defer output.Close()
	command := c.command(slices.Concat(c.config.Entrypoint, c.config.Cmd))
	command.Stdout, command.Stderr = output, output
	if err := command.Start(); err != nil {
		return err
	}
	c.process.Store(command)
	go func() {
		_ = command.Wait() // inspect reports the status
		close(c.exited)
	}()
	w.WriteHeader(http.StatusNoContent)
	return nil
}

func (c *container) hasExited() bool {
	select {
	case <-c.exited:
		return true
	default:
		return false
	}
}

func (c *container) inspect(w http.ResponseWriter, _ *http.Request) error {
	const never, once = "0001-01-01T00:00:00Z", "2020-01-01T00:00:00Z"
	state := object{"Status": "running", "Running": true, "ExitCode": 0, "StartedAt": once, "FinishedAt": never}
	if command := c.process.Load(); command == nil {
		state["Status"], state["Running"], state["StartedAt"] = "created", false, never
	} else if c.hasExited() {
		state["Status"], state["Running"], state["FinishedAt"] = "exited", false, once
		state["ExitCode"] = command.ProcessState.ExitCode()
	}
	network := object{"Ports": c.ports, "Networks": object{"bridge": object{"IPAddress": c.address, "NetworkID": "bridge"}}}
	reply(w, http.StatusOK, object{"Id": c.id, "Name": "/" + c.config.Hostname, "Image": imageID, "State": state, "Config": c.config,
		"HostConfig": object{"PortBindings": c.ports, "NetworkMode": "bridge"}, "NetworkSettings": network})
	return nil
}

// copyInto unpacks the files of a tar archive. They belong to root, as they do in Docker.
func (c *container) copyInto(_ http.ResponseWriter, r *http.Request) (err error) {
	body := bufio.NewReader(r.Body)
	var plain io.Reader = body
	if magic, _ := body.Peek(2); string(magic) == "\x1f\x8b" {
		if plain, err = gzip.NewReader(body); err != nil {
			return err
		}
	}
	archive := tar.NewReader(plain)
	for {
		header, err := archive.Next()
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
		data, err := io.ReadAll(archive)
		if err != nil {
			return err
		}
		name := filepath.Join(c.root, filepath.Join("/", r.URL.Query().Get("path"), header.Name))
		if err := writeFile(name, data, header.FileInfo().Mode()); err != nil {
			return err
		}
	}
}

// writeFile makes a file appear at once, because the container runs it as soon as it exists.
func writeFile(name string, data []byte, mode os.FileMode) error {
	syscall.ForkLock.RLock() // a child that inherited the open file would keep it from being run
	defer syscall.ForkLock.RUnlock()
	if err := os.WriteFile(name+".part", data, mode); err != nil {
		return err
	}
	return os.Rename(name+".part", name)
}

func (c *container) logs(w http.ResponseWriter, r *http.Request) error {
	file, err := os.Open(c.logFile)
	if err != nil {
		return err
	}
	defer file.Close()
	w.Header().Set("Content-Type", streamType)
	follows, _ := strconv.ParseBool(r.URL.Query().Get("follow"))
	if wanted, _ := strconv.ParseBool(r.URL.Query().Get("stdout")); !wanted { // the file has both outputs
		return nil
	}
	for {
		isLast := !follows || c.hasExited() || r.Context().Err() != nil
		if _, err := io.Copy(frames{w}, file); err != nil || isLast {
			return nil
		}
		_ = http.NewResponseController(w).Flush()
		time.Sleep(20 * time.Millisecond)
	}
}

// stop sends SIGTERM to the container's first process, and fails unless that ends the container.
func (c *container) stop(w http.ResponseWriter, _ *http.Request) error {
	if command := c.process.Load(); command != nil && !c.hasExited() {
		children, err := os.ReadFile(fmt.Sprintf("/proc/%d/task/%[1]d/children", command.Process.Pid))
		if err != nil {
			return err
		}
		first, err := strconv.Atoi(strings.TrimSpace(string(children)))
		if err != nil {
			return err
		}
		if err := syscall.Kill(first, syscall.SIGTERM); err != nil {
			return err
		}
		select {
		case <-c.exited:
		case <-time.After(time.Minute):
			return fmt.Errorf("container %s ignores SIGTERM", c.config.Hostname)
		}
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

func (c *container) kill(w http.ResponseWriter, _ *http.Request) error {
	if command := c.process.Load(); command != nil && !c.hasExited() {
		_ = syscall.Kill(-command.Process.Pid, syscall.SIGKILL) // it may just have exited
		<-c.exited
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}
