package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// handleArchive handles another node's request about tiered storage or the backup.
func handleArchive(a *API, r *request) {
	if !a.Controller.Serve(r.body, r.reply) {
		a.Archive.Serve(r.body.(*wire.ArchiveRequest), r.reply)
	}
}

// controlBackup answers an AlterReplicaLogDirs request that holds a wire.BackupCommand.
func (a *API) controlBackup(r *request, command wire.BackupCommand) {
	a.Archive.Command(command, func(outcome wire.Outcome) {
		resp := kmsg.NewPtrAlterReplicaLogDirsResponse()
		wire.SetTag(&resp.UnknownTags, wire.BackupTag, outcome)
		r.reply(resp)
	})
}
