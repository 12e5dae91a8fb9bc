package metadata

// Archive is what the cluster knows about its bucket and its backup. Times are in Unix milliseconds. It is stored as a
// config, which every version can read.
type Archive struct {
	// Revision counts the changes. The controller accepts only the next one.
	Revision int64 `json:"revision"`
	// Claim is the token in the bucket's marker.
	Claim string `json:"claim,omitempty"`
	// ForgottenAt is when a bucket that may have records was last declared lost.
	ForgottenAt int64 `json:"forgotten_ms,omitempty"`

	Running     bool  `json:"running,omitempty"`
	RetentionMs int64 `json:"retention_ms,omitempty"`
	IntervalMs  int64 `json:"interval_ms,omitempty"`
	StartedAt   int64 `json:"started_ms,omitempty"`
	// Head names the state from which the backup goes on, and LastCut the last one that can be restored.
	Head    string `json:"head,omitempty"`
	LastCut string `json:"last_cut,omitempty"`
	// Oldest and Newest are the first and the last moment that can be restored.
	Oldest int64 `json:"oldest_ms,omitempty"`
	Newest int64 `json:"newest_ms,omitempty"`

	// RestoredAt is the moment to which the cluster was restored. While it is Held, retention and connectors pause.
	RestoredAt int64 `json:"restored_ms,omitempty"`
	Held       bool  `json:"held,omitempty"`
	ResumedAt  int64 `json:"resumed_ms,omitempty"`
	// Restores is the number of the restore that has made this cluster. It is higher than those of the restores before it.
	Restores int `json:"restores,omitempty"`
	// FirstProducerID is the lowest producer id that was not given out before the restore.
	FirstProducerID int64 `json:"first_producer_id,omitempty"`
}

// BucketLoss asks the controller to give up the bucket with a claim.
type BucketLoss struct {
	Claim string
	At    int64 // in Unix milliseconds
}

// Archive returns the state of the bucket and the backup.
func (i *Image) Archive() Archive { return i.archive }

// Record returns the record that stores the state.
func (a Archive) Record() Record { return Document(ArchiveResource, "", a) }
