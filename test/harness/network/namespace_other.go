//go:build !linux

package network

import (
	"errors"
	"net/netip"
	"os"
)

var errNotLinux = errors.New("network namespaces and TUN devices exist only on Linux")

func inNamespace(*os.File, func() error) error { return errNotLinux }

func newNamespace(netip.Addr) (namespace, device *os.File, err error) { return nil, nil, errNotLinux }
