package api

import "github.com/gregorhq/gregor/internal/protocol/wire"

// saturatedDisks returns the node's log directories whose disks limit the producers. It waits for no disk.
func (a *API) saturatedDisks() (all []wire.SaturatedDisk) {
	for _, d := range a.Replicas.Directories().All() {
		if load := d.Load(); load.Saturated {
			all = append(all, wire.SaturatedDisk{Directory: d.Path(), WindowMs: load.Window.Milliseconds(),
				BytesPerSecond: load.BytesPerSecond, JournaledPercent: int(100 * load.Journaled),
				SyncMicros: load.Wait.Microseconds(), UsualMicros: load.Usual.Microseconds()})
		}
	}
	return all
}
