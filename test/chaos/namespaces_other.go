//go:build !linux

package main

import "errors"

func newEnvironment(o options) (environment, links, error) {
	if !o.loopback {
		return nil, nil, errors.New("network faults need network namespaces and TUN devices, which exist only on Linux; use -loopback")
	}
	return newLoopback(o.nodes), nil, nil
}
