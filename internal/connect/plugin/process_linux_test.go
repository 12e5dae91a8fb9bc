package plugin_test

import (
	"io"
	"net"
	"os/exec"
	"path/filepath"
	"testing"
)

// TestPluginEndsWithKilledNode kills a node whose plugin hangs, and checks that the plugin's process exits too. The
// test detects the exit when the plugin's TCP connection to the test closes.
func TestPluginEndsWithKilledNode(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	node := exec.Command(filepath.Join(link(t, nodeName), nodeName), link(t, pluginName), listener.Addr().String())
	if err := node.Start(); err != nil {
		t.Fatal(err)
	}
	plugin, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer plugin.Close()
	if err := node.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = node.Wait()
	if _, err := plugin.Read(make([]byte, 1)); err != io.EOF {
		t.Errorf("got %v, want EOF", err)
	}
}
