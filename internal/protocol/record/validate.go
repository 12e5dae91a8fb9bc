package record

import (
	"errors"
	"fmt"
	"math"

	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Limits are the topic configs that restrict batches.
type Limits struct {
	MaxBytes     int // max.message.bytes, for the batch as it is stored
	SegmentBytes int // segment.bytes
	// MaxRecordBytes limits each record of a compressed batch (max.decompressed.message.bytes). 0 means no limit.
	MaxRecordBytes int
	// Compacted means that every record needs a key.
	Compacted bool
	// Keyed is key.index.enable.
	Keyed bool
	// LogAppendTime means that the broker sets the timestamps (message.timestamp.type).
	LogAppendTime bool
	// BeforeMaxMs and AfterMaxMs limit how far a timestamp may differ from the current time
	// (message.timestamp.*.max.ms).
	BeforeMaxMs, AfterMaxMs int64
	// Compression is the codec with which batches are stored, or KeepCodec.
	Compression Codec
	Levels      CompressionLevels
	// Check checks each record. It is nil for most topics, which have no rules for record contents.
	Check Check
	// Refused, if it is not nil, is called once for each record that Check refuses, unless Check is undecided. Validate
	// stops checking a batch after maxRecordErrors errors. Divert calls Refused for the records after those.
	Refused func()
	// Diverts means that the records that Check refuses become dead letters. See Divert.
	Diverts bool
	// Timed is timed.delivery.enable, and MaxDelayMs is timed.delivery.max.delay.ms.
	Timed      bool
	MaxDelayMs int64
}

// Filtered reports whether the log can contain batches that must be filtered before they are sent to consumers.
func (l *Limits) Filtered() bool { return l.Timed || l.Diverts }

// Check decides whether a topic accepts a record. If not, it returns the reason. If it cannot tell yet, undecided is
// true, and the producer has to retry the batch. The function must not block.
type Check func(key, value []byte) (reason string, undecided bool)

// KeepCodec means that batches are stored as the producer compressed them (compression.type=producer).
const KeepCodec Codec = -1

// CompressionLevels are the values of compression.gzip.level, compression.lz4.level and compression.zstd.level. 0 is
// the codec's default.
type CompressionLevels struct{ Gzip, LZ4, Zstd int }

// For returns the level for a codec.
func (l CompressionLevels) For(codec Codec) int {
	switch codec {
	case Gzip:
		return l.Gzip
	case LZ4:
		return l.LZ4
	case Zstd:
		return l.Zstd
	}
	return 0
}

// ValidationResult is the result of Validate.
type ValidationResult struct {
	// Batch is the batch to append if Code is None. It may be the original bytes, modified in place, or a new
	// batch.
	Batch Batch
	// MaxTimestamp is the largest timestamp in Batch.
	MaxTimestamp int64
	// Undecided means that Limits.Check does not know yet whether the topic accepts all records.
	Undecided bool
	// Untimely means that a record is refused for its distance from the current time.
	Untimely bool

	Code    kafka.ErrorCode
	Message string
	// RecordErrors lists the invalid records (KIP-467), if the error concerns individual records. It has at most
	// maxRecordErrors entries.
	RecordErrors []RecordError
}

// RecordError describes an error in one record of a batch.
type RecordError struct {
	Index   int32
	Message string
}

// maxRecordErrors limits the size of the response if all records are invalid.
const maxRecordErrors = 100

// Validate checks a batch from a producer, and adapts it to the topic's configs. now is the current time in Unix
// milliseconds. It reads every record, because producers write wrong headers. If a batch is flawed but its records are
// not in doubt, Validate returns an encoding that every consumer reads. Errors are checked in the same order as in
// Kafka. Validate does not check whether the producer id, epoch and sequence are valid for the partition.
//
// It changes b in place, but only if it accepts the batch. It reserves the memory for decompression from gate, which
// may be nil.
func Validate(b Batch, limits *Limits, gate *memory.Gate, now int64) ValidationResult {
	if refused := validateHeader(b, limits); refused.Code != kafka.None {
		return refused
	}
	d := DecompressionFor(limits.MaxBytes, gate)
	if limits.Compression != KeepCodec && limits.Compression != b.Codec() {
		d.encoder = encoderBytes(limits.Compression, limits.Levels.For(limits.Compression))
	}
	if d.encoder > 0 && b.Codec() == Uncompressed { // there is no decoder to take the grant
		defer gate.Acquire(d.encoder).Release()
	}
	payload, z, err := b.payload(d)
	if err == ErrTooLarge && !limits.needsWhole(b) {
		return validateInParts(b, limits, d, now)
	}
	if err != nil {
		return unreadable(err, d)
	}
	defer z.release()
	c := newValidation(b, limits, now)
	irregular := z != nil && z.irregular
	if !c.walk(payload) || c.misnumbered {
		irregular = true
		payload = normalize(payload)
		// The walk goes on where it has stopped, so that Limits.Check sees each record once.
		if payload == nil || !c.walk(skipRecords(payload, c.count)) {
			return malformed()
		}
	}
	if refused := c.verdict(); refused.Code != kafka.None {
		return refused
	}
	if codec := c.targetCodec(); irregular || codec != b.Codec() {
		b = b.recompress(codec, limits.Levels.For(codec), payload)
	}
	return c.accept(b)
}

// ExpectedCopy estimates the size of the new batch that Validate will return for b, generously. It returns 0 if a sound b is
// accepted in place. b must be at least as long as a header.
func (l *Limits) ExpectedCopy(b Batch) int {
	changesCodec := l.Compression != KeepCodec && l.Compression != b.Codec()
	switch {
	case b.Codec() == Uncompressed && changesCodec:
		return min(len(b), l.MaxBytes)
	case b.Codec() != Uncompressed && (changesCodec || l.Filtered()): // a batch with timed records is stored uncompressed
		return min(expectedRatio*len(b), l.MaxBytes)
	}
	return 0
}

// needsWhole reports whether the broker has to hold all records of a batch at once, now or later.
func (l *Limits) needsWhole(b Batch) bool {
	recompress := l.Compression != KeepCodec && l.Compression != b.Codec()
	return recompress || l.Compacted || l.Check != nil || l.Timed || l.Keyed
}

// validateInParts validates a batch that is too large to be decompressed whole. It can repair only the header.
func validateInParts(b Batch, limits *Limits, d Decompression, now int64) ValidationResult {
	c := newValidation(b, limits, now)
	irregular, err := d.inParts(b, func(part []byte) error {
		if !c.walk(part) {
			return errMalformed
		}
		return nil
	})
	switch {
	case err == errMalformed:
		return malformed()
	case err != nil:
		return unreadable(err, d)
	case irregular || c.misnumbered:
		return unreadable(ErrTooLarge, d)
	}
	if refused := c.verdict(); refused.Code != kafka.None {
		return refused
	}
	return c.accept(b)
}

var errMalformed = errors.New("the batch's records are malformed")

func malformed() ValidationResult { return reject(kafka.InvalidRecord, errMalformed.Error()) }

// unreadable refuses a batch that cannot be decompressed. Its checksum is right, so the error must not invite a retry.
func unreadable(err error, d Decompression) ValidationResult {
	if err == ErrTooLarge {
		return reject(kafka.InvalidRecord, fmt.Sprintf("the batch is too large when decompressed: the limit of %d bytes "+
			"grows with max.message.bytes and memory.budget.bytes", d.MaxBytes))
	}
	return reject(kafka.UnknownServerError, "the batch cannot be decompressed") // as in Kafka
}

// validateHeader does all checks that need only the header.
func validateHeader(b Batch, limits *Limits) ValidationResult {
	switch {
	case len(b) < HeaderSize || b.Size() != int64(len(b)):
		return reject(kafka.CorruptMessage, "the batch length does not match the size of the data")
	case b.Magic() != Magic:
		return reject(kafka.InvalidRecord, "only record format v2 can be produced")
	case b.BaseOffset() != 0:
		return reject(kafka.InvalidRecord, "the base offset must be 0")
	case len(b) > limits.MaxBytes:
		return reject(kafka.MessageTooLarge, fmt.Sprintf("the batch is %d bytes, but max.message.bytes is %d", len(b), limits.MaxBytes))
	case b.CRC() != b.ComputeCRC():
		return reject(kafka.CorruptMessage, "the batch's checksum does not match")
	case b.Count() <= 0 || b.LastOffsetDelta() < 0 || b.LastOffsetDelta() != b.Count()-1:
		return reject(kafka.InvalidRecord, "the record count does not match the last offset")
	case b.Control():
		return reject(kafka.InvalidRecord, "clients must not write control batches")
	case b.Producer().ID >= 0 && b.BaseSequence() < 0:
		return reject(kafka.InvalidRecord, "a batch from an idempotent producer needs a sequence number")
	case b.Codec() > Zstd:
		return reject(kafka.InvalidRecord, "unknown compression codec")
	}
	return ValidationResult{}
}

func reject(code kafka.ErrorCode, message string) ValidationResult {
	return ValidationResult{Code: code, Message: message}
}

type validation struct {
	batch  Batch
	limits *Limits
	now    int64

	count       int32 // the records that have been checked
	maxTime     int64
	misnumbered bool   // the offset deltas are not 0, 1, 2, …
	oversized   bool   // a record exceeds Limits.MaxRecordBytes
	badTime     bool   // a timestamp is out of bounds
	badRecord   string // the first record error that is not about a timestamp
	tooDelayed  bool   // a record is due after Limits.MaxDelayMs
	undecided   bool   // see Check
	timed       bool   // a record has a deliver-at or expires-at header
	errors      []RecordError
}

func newValidation(b Batch, limits *Limits, now int64) validation {
	return validation{batch: b, limits: limits, now: now, maxTime: NoTimestamp}
}

// verdict returns the error for the records that walk has checked, if there is one.
func (c *validation) verdict() ValidationResult {
	// Kafka clears a producer's LogAppendTime bit if it checks the timestamps, and refuses the bit otherwise.
	checksTimes := !c.limits.LogAppendTime && c.batch.MaxTimestamp() != NoTimestamp
	switch {
	case c.count != c.batch.Count():
		return malformed()
	case c.batch.LogAppendTime() && !checksTimes:
		return reject(kafka.InvalidTimestamp, "Producer should not set timestamp type to LogAppendTime.")
	case c.badTime:
		return ValidationResult{Code: kafka.InvalidTimestamp, RecordErrors: c.errors, Untimely: true,
			Message: "One or more records have been rejected due to invalid timestamp"}
	case c.badRecord != "":
		return ValidationResult{Code: kafka.InvalidRecord, RecordErrors: c.errors, Untimely: c.tooDelayed,
			Message: "One or more records have been rejected: " + c.badRecord}
	case c.oversized:
		return reject(kafka.InvalidRecord, "a record is larger than max.decompressed.message.bytes")
	}
	return ValidationResult{}
}

func (c *validation) targetCodec() Codec {
	switch {
	case c.timed:
		return Uncompressed
	case c.limits.Compression == KeepCodec:
		return c.batch.Codec()
	}
	return c.limits.Compression
}

// walk checks the batch's next records. It allocates only if a record has an error. It stops and reports false at a
// record that is malformed, or that the header does not count.
func (c *validation) walk(payload []byte) bool {
	maxSize := math.MaxInt
	if c.batch.Codec() != Uncompressed && c.limits.MaxRecordBytes > 0 {
		maxSize = c.limits.MaxRecordBytes
	}
	base, compacted, check := c.batch.BaseTimestamp(), c.limits.Compacted, c.limits.Check
	var f fields
	for i, count := c.count, c.batch.Count(); i < count && len(payload) > 0; i++ {
		rest, ok := f.parseShort(payload)
		if !ok || check != nil { // parseShort leaves out the value
			if rest, ok = f.parse(payload); !ok {
				return false
			}
			if c.limits.Timed {
				if reason := c.checkTimes(f.headers); reason != "" {
					c.reject(i, reason)
				}
			}
		}
		if len(payload)-len(rest) > maxSize {
			c.oversized = true
		}
		payload, c.count = rest, i+1
		if f.offsetDelta != i {
			c.misnumbered = true
		}
		if compacted && f.key == nil {
			c.reject(i, "Compacted topic cannot accept message without key")
			continue
		}
		// Once the batch is refused and its list of errors is full, further checks cannot change the result.
		if check != nil && (c.badRecord == "" || len(c.errors) < maxRecordErrors) {
			reason, undecided := check(f.key, f.value)
			c.undecided = c.undecided || undecided
			if reason != "" {
				if !undecided && c.limits.Refused != nil {
					c.limits.Refused()
				}
				c.reject(i, reason)
				continue
			}
		}
		timestamp := base + f.timeDelta
		if c.outOfBounds(timestamp) {
			c.badTime = true
			c.addRecordError(i, fmt.Sprintf("Timestamp %d of message with offset %d is out of range. The timestamp should be within [%d, %d]",
				timestamp, i, max(c.now-c.limits.BeforeMaxMs, 0), addLimited(c.now, c.limits.AfterMaxMs)))
		}
		c.maxTime = max(c.maxTime, timestamp)
	}
	return len(payload) == 0
}

// addLimited returns a+b, or the largest int64 if the sum would overflow.
func addLimited(a, b int64) int64 {
	if b > math.MaxInt64-a {
		return math.MaxInt64
	}
	return a + b
}

func (c *validation) reject(index int32, reason string) {
	if c.badRecord == "" {
		c.badRecord = reason
	}
	c.addRecordError(index, reason)
}

func (c *validation) addRecordError(index int32, message string) {
	if len(c.errors) < maxRecordErrors {
		c.errors = append(c.errors, RecordError{Index: index, Message: message})
	}
}

// outOfBounds reports whether a timestamp from a producer is not allowed (KIP-937). It compares time differences with
// the limits instead of adding the limits to c.now, because the largest int64 stands for no limit and the sum would
// overflow.
func (c *validation) outOfBounds(timestamp int64) bool {
	if c.limits.LogAppendTime || timestamp == NoTimestamp {
		return false
	}
	return c.now-timestamp > c.limits.BeforeMaxMs || timestamp-c.now > c.limits.AfterMaxMs
}

// accept checks the batch's final size, and sets its largest timestamp and its timestamp type.
func (c *validation) accept(batch Batch) ValidationResult {
	if len(batch) > c.limits.MaxBytes {
		return reject(kafka.MessageTooLarge, fmt.Sprintf("the recompressed batch is %d bytes, but max.message.bytes is %d", len(batch), c.limits.MaxBytes))
	}
	if len(batch) > c.limits.SegmentBytes {
		return reject(kafka.RecordListTooLarge, fmt.Sprintf("the batch is %d bytes, but segment.bytes is %d", len(batch), c.limits.SegmentBytes))
	}
	// Only the broker sets these bits. A producer's delete horizon would let compaction remove its tombstones at once.
	attributes := batch.Attributes() &^ (attributeLogAppendTime | attributeDeleteHorizon)
	if c.limits.Filtered() {
		attributes = c.markTimed(attributes)
	}
	if c.limits.LogAppendTime {
		c.maxTime = c.now
		attributes |= attributeLogAppendTime
	}
	if attributes != batch.Attributes() || c.maxTime != batch.MaxTimestamp() {
		batch.setAttributes(attributes)
		batch.setMaxTimestamp(c.maxTime)
		batch.UpdateCRC()
	}
	return ValidationResult{Batch: batch, MaxTimestamp: c.maxTime, Undecided: c.undecided}
}
