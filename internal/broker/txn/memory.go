package txn

// Clients can create any number of transactional ids, and the coordinator keeps all of them in memory until they
// expire. Machine therefore charges their memory to the Config.Memory pool. When the pool is exhausted, the coordinator
// rejects new ids and partitions. The sizes below are estimates.
const (
	idBytes        = 400
	partitionBytes = 50
	// maxIDBytes limits the length of a transactional id, which clients choose.
	maxIDBytes = 1 << 10
	// maxTransactionBytes limits the size of a transaction's partition list. The transaction's record must stay within
	// max.message.bytes, even when it grows slightly as the transaction ends.
	maxTransactionBytes = 1 << 20
)

// These are limits on the pool's usage, in percent. At maxForIDs, the coordinator stops accepting new transactional
// ids. At maxForPartitions, it also stops adding partitions to transactions.
const (
	maxForIDs        = 85
	maxForPartitions = 100
)

func (m *Machine) hasMemory(share int64) bool {
	return m.config.Memory == nil || m.config.Memory.Used() < m.config.Memory.Limit()/100*share
}

// use charges bytes to the memory pool, or releases them if bytes is negative.
func (m *Machine) use(bytes int64) {
	m.used.Add(bytes)
	m.config.Memory.Add(bytes)
}

// count adds the estimated sizes of a transactional id to m.used and m.listed, or subtracts them if sign is -1.
func (m *Machine) count(id string, t *transaction, sign int64) {
	if t != nil {
		m.use(sign * (int64(len(id)) + t.size()))
		m.listed.Add(sign * (listedBytes + int64(len(id))))
	}
}

// size estimates the in-memory size of the state, which is larger than its size in the log.
func (t *transaction) size() int64 {
	size := int64(idBytes)
	for _, tp := range t.partitions {
		size += partitionBytes + int64(len(tp.Topic))
	}
	return size
}
