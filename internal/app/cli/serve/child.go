package serve

import (
	"github.com/gregorhq/gregor/internal/app/daemon"
	"github.com/gregorhq/gregor/internal/app/pgport"
	"github.com/gregorhq/gregor/internal/connect/worker"
)

// The arguments with which a node starts this program again. They are not for users.
const connectorCommand, postgresCommand = "connector-process", "postgres-process"

// IsChild reports whether a command line is that of a node's child process.
func IsChild(args []string) bool {
	return len(args) == 1 && (args[0] == connectorCommand || args[0] == postgresCommand)
}

// Child works for the node that has started this process.
func Child(connectors Connectors, args []string) error {
	daemon.TuneWorkerHeap()
	if args[0] == postgresCommand {
		return pgport.ServeChild()
	}
	return worker.ServeChild(connectors.within)
}
