package volume

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
)

// Shape is what differs between Cloud volumes.
type Shape struct {
	Bytes      int64
	DirtyBytes int64 // how much the page cache may hold back from the device
}

// ControlSocket returns the path at which the command mount takes requests for the volume on dir. A request is a Shape, and
// the response is the text of an error or "", both as JSON.
func ControlSocket(dir string) string { return dir + ".control" }

// Replace has the command mount replace the volume on dir with an empty one. Unlike deleting files, that frees the
// volume's memory. No process may have a file open.
func Replace(dir string, shape Shape) error {
	conn, err := net.Dial("unix", ControlSocket(dir))
	if err != nil {
		return fmt.Errorf("replace a volume: %w", err)
	}
	defer conn.Close()
	var failure string
	if err := errors.Join(json.NewEncoder(conn).Encode(shape), json.NewDecoder(conn).Decode(&failure)); err != nil {
		return fmt.Errorf("replace a volume: %w", err)
	}
	if failure != "" {
		return fmt.Errorf("replace a volume: %s", failure)
	}
	return nil
}
