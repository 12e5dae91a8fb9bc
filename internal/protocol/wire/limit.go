package wire

// NearLimitPercent is the use of a limit from which on it is a problem.
const NearLimitPercent = 80

// Limit is how much of something that can run out is in use.
type Limit struct {
	Name string `json:"name"` // such as acls; it stays the same in all versions
	What string `json:"what"` // completes "the limit on", such as "ACLs"
	Used int64  `json:"used"`
	Max  int64  `json:"max"`
	// Bytes is set if Used and Max are sizes, and Cluster if all nodes count the same things.
	Bytes   bool `json:"bytes,omitempty"`
	Cluster bool `json:"cluster,omitempty"`
	// Effect says what happens at the limit. It and Remedy are full sentences.
	Effect string `json:"effect"`
	Remedy string `json:"remedy"`
}

// Percent returns how much of the limit is in use. It returns 0 for a limit of 0, which turns something off.
func (l Limit) Percent() int64 {
	if l.Max <= 0 {
		return 0
	}
	return 100 * l.Used / l.Max
}

// IsNear reports whether the limit needs attention.
func (l Limit) IsNear() bool { return l.Percent() >= NearLimitPercent }
