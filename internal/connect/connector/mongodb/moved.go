package mongodb

// As in MongoDB's own connector, the source partition contains the hosts of connection.uri. After a change of these hosts, a task
// would find no position, and skip all changes since the last task stopped. So a private partition names the one in use.

import (
	"cmp"
	"context"
	"log/slog"
	"maps"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
)

// findPosition returns the stored position, even if it is under another address of the replica set. It leaves the records
// that move it in s.moves.
func (s *source) findPosition(ctx context.Context, positions func(map[string]any) map[string]any) map[string]any {
	position := positions(s.partition)
	if s.config["offset.partition.name"] != "" { // a new name is the way to start over
		return position
	}
	pointer := map[string]any{host.PrivateField + "namespace": s.config["database"] + "." + s.config["collection"]}
	last, current := positions(pointer), map[string]any{"ns": s.partition["ns"], "set": s.server.SetName}
	if maps.EqualFunc(last, current, func(a, b any) bool { return a == b }) {
		return position
	}
	s.moves = []connect.SourceRecord{{Source: pointer, Position: current}}
	old := map[string]any{"ns": last["ns"]}
	if position != nil || last["ns"] == nil || last["ns"] == current["ns"] {
		return position
	}
	logger := cmp.Or(host.Of(ctx).Logger, slog.Default())
	if last["set"] != current["set"] {
		logger.Warn("starting anew, because connection.uri names another replica set", "before", last["set"], "now", current["set"])
		return nil
	}
	if position = positions(old); position != nil {
		logger.Info("continuing from the position of an earlier address", "before", last["ns"], "now", current["ns"])
		s.moves = append(s.moves, connect.SourceRecord{Source: old}, connect.SourceRecord{Source: s.partition, Position: position})
	}
	return position
}
