package main

import (
	"encoding/json"
	"errors"
	"net"
	"sync"

	"github.com/gregorhq/gregor/test/harness/volume"
)

// replaceable is a volume that serves volume.Replace.
type replaceable struct {
	system   volume.FileSystem
	dir      string
	current  *volume.Volume // nil after a failed replacement
	listener net.Listener
	serving  sync.WaitGroup
}

func newReplaceable(system volume.FileSystem, dir string, size int64) (*replaceable, error) {
	v, err := system.New(volume.Cloud, dir, size)
	if err != nil {
		return nil, err
	}
	listener, err := net.Listen("unix", volume.ControlSocket(dir))
	if err != nil {
		return nil, errors.Join(err, v.Close())
	}
	r := &replaceable{system: system, dir: dir, current: v, listener: listener}
	r.serving.Go(r.serve)
	return r, nil
}

func (r *replaceable) serve() {
	for {
		conn, err := r.listener.Accept()
		if err != nil {
			return
		}
		failure := ""
		if err := r.replace(conn); err != nil {
			failure = err.Error()
		}
		_ = json.NewEncoder(conn).Encode(failure) // the client reports a missing response
		_ = conn.Close()
	}
}

func (r *replaceable) replace(request net.Conn) (err error) {
	var shape volume.Shape
	if err := json.NewDecoder(request).Decode(&shape); err != nil {
		return err
	}
	if err := r.remove(); err != nil {
		return err
	}
	if r.current, err = r.system.New(volume.Cloud, r.dir, shape.Bytes); err != nil {
		return err
	}
	return r.current.AllowDirty(shape.DirtyBytes)
}

func (r *replaceable) remove() error {
	old := r.current
	if old == nil {
		return nil
	}
	r.current = nil
	return old.Close()
}

func (r *replaceable) Close() error {
	err := r.listener.Close()
	r.serving.Wait()
	return errors.Join(err, r.remove())
}
