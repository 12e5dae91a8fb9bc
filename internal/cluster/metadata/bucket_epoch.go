package metadata

import "slices"

// maxTenures limits BucketEpoch.Tenures.
const maxTenures = 32

// BucketEpoch orders the copies of a cluster's metadata, so that only the newest one changes the bucket. It is stored apart
// from Archive, because a node of an earlier version writes that back without the fields that it does not know.
type BucketEpoch struct {
	// Term rises with each adoption, and Number with each change of the bucket epoch.
	Term   int64 `json:"term,omitempty"`
	Number int64 `json:"number,omitempty"`
	// Tenures are the last controllers that have raised the number, oldest first.
	Tenures []Tenure `json:"tenures,omitempty"`
	// Behind says why the cluster must leave the bucket alone. Only an adoption clears it.
	Behind string `json:"behind,omitempty"`
	// Adopted is what the last adoption has found.
	Adopted Adoption `json:"adopted,omitzero"`
}

// Tenure holds the random token of the bucket epochs from First on.
type Tenure struct {
	First int64  `json:"first"`
	Token uint64 `json:"token"`
}

// BucketEpochID identifies a bucket epoch among those of all copies.
type BucketEpochID struct {
	Term   int64  `json:"term"`
	Number int64  `json:"number"`
	Token  uint64 `json:"token"`
}

// Adoption describes a bucket at the moment when a cluster has taken it over.
type Adoption struct {
	Newest BucketEpochID `json:"newest"`
	// Step is the number of the backup's last step.
	Step int64 `json:"step,omitempty"`
	// Unknown has, for each topic, the first partition that has objects but is not in the metadata.
	Unknown []PartitionID `json:"unknown,omitempty"`
}

// BucketEpochChange is a request for the next bucket epoch.
type BucketEpochChange struct {
	Term   int64     // that the sender saw
	Token  uint64    // random; a controller keeps the first one that it gets
	Behind string    // marks the cluster as behind its bucket
	Adopt  *Adoption // starts a new term
}

// ListAdoption is a request to replace the end of a partition's list with objects that are in the bucket.
type ListAdoption struct {
	Partition      PartitionID
	Epoch          int32 // of the sender, which leads the partition
	NextEpoch      int32 // if it is higher, the leader goes on in that epoch
	Start, Version int64
	Cut            int64 // NoCut for none
	Add            []Object
}

const bucketEpochName = "epoch"

// BucketEpoch returns the current bucket epoch. It is zero until the cluster has first raised it.
func (i *Image) BucketEpoch() BucketEpoch { return i.bucketEpoch }

// Record returns the record that stores the bucket epoch.
func (e BucketEpoch) Record() Record { return Document(ArchiveResource, bucketEpochName, e) }

// ID identifies the bucket epoch.
func (e BucketEpoch) ID() BucketEpochID {
	token, _ := e.TokenAt(e.Number)
	return BucketEpochID{e.Term, e.Number, token}
}

// TokenAt returns the token of this or an earlier bucket epoch, or false if the metadata has forgotten it.
func (e BucketEpoch) TokenAt(number int64) (uint64, bool) {
	for _, tenure := range slices.Backward(e.Tenures) {
		if tenure.First <= number {
			return tenure.Token, true
		}
	}
	return 0, false
}

// Next returns the following bucket epoch, for the controller with the given token.
func (e BucketEpoch) Next(token uint64) BucketEpoch {
	last, ok := e.TokenAt(e.Number)
	e.Number++
	if !ok || last != token {
		kept := e.Tenures[max(len(e.Tenures)-maxTenures+1, 0):]
		e.Tenures = append(slices.Clone(kept), Tenure{e.Number, token})
	}
	return e
}
