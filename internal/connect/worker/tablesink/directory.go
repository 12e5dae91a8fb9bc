package tablesink

import (
	"fmt"

	"github.com/gregorhq/gregor/internal/connect/host"
)

// checkDirectory returns an error for a table that this worker must not create.
func (r *Run) checkDirectory(table host.TableState) error {
	if table.Directory == "" || table.UUID != "" {
		return nil
	}
	workers, err := r.task.Workers()
	if err != nil {
		return &RestartError{fmt.Errorf("count the workers: %w", err)}
	}
	if len(workers) <= 1 {
		return nil
	}
	return fmt.Errorf("table %s has stopped, because it is not in this worker's directory %s, and with several workers, none creates it. "+
		"If another worker has it, start that one, or mount its directory on all workers and restart the connector; "+
		"to build new tables from the topics' beginning, name them in iceberg.tables, and %s", table.Name, table.Directory, UseCatalog)
}

// adaptRemedies keeps a stop from advising a table that checkDirectory would refuse.
func (r *Run) adaptRemedies(stop *host.StoppedTable) {
	if stop.State.Directory == "" {
		return
	}
	if workers, _ := r.task.Workers(); len(workers) <= 1 {
		return
	}
	stop.Rebuild = "which several workers cannot do in a directory, give all tables new names in iceberg.tables, and " + UseCatalog
}
