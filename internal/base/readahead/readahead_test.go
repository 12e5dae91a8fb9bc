package readahead_test

import (
	"bytes"
	"crypto/ed25519"
	cryptorand "crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"testing"

	"github.com/gregorhq/gregor/internal/base/readahead"
)

// tape is a socket that uses a pipe for the handshake. After that, it writes to and reads from a buffer.
type tape struct {
	net.Conn
	buffer *bytes.Buffer
	random *rand.Rand // if set, reads are cut short, and some time out
	reads  int
}

func (t *tape) Write(data []byte) (int, error) {
	if t.buffer == nil {
		return t.Conn.Write(data)
	}
	return t.buffer.Write(data)
}

func (t *tape) Read(data []byte) (int, error) {
	if t.buffer == nil {
		return t.Conn.Read(data)
	}
	t.reads++
	if t.random == nil {
		return t.buffer.Read(data)
	}
	if t.random.IntN(8) == 0 {
		return 0, os.ErrDeadlineExceeded
	}
	return t.buffer.Read(data[:min(len(data), anySize(t.random, 19))])
}

// anySize returns small sizes as often as large ones.
func anySize(random *rand.Rand, bits int) int { return 1 + random.IntN(1<<random.IntN(bits)) }

// connect returns two ends whose handshake is done, and the socket of the reading one.
func connect(t testing.TB, version uint16, serverReads bool) (*tls.Conn, *readahead.Conn, *tape) {
	public, private, _ := ed25519.GenerateKey(nil)
	certificate, err := x509.CreateCertificate(cryptorand.Reader, &x509.Certificate{}, &x509.Certificate{}, public, private)
	if err != nil {
		t.Fatal(err)
	}
	config := &tls.Config{
		Certificates: []tls.Certificate{{Certificate: [][]byte{certificate}, PrivateKey: private}},
		MaxVersion:   version, InsecureSkipVerify: true, SessionTicketsDisabled: true, DynamicRecordSizingDisabled: true,
	}
	a, b := net.Pipe()
	sending, receiving := &tape{Conn: a}, &tape{Conn: b}
	writer, reader := tls.Server(sending, config), readahead.Client(receiving, config)
	if serverReads {
		writer, reader = tls.Client(sending, config), readahead.Server(receiving, config)
	}
	shaken := make(chan error)
	go func() { shaken <- writer.Handshake() }()
	_, err = reader.Read(nil) // like any Read, it begins with the handshake
	if err := errors.Join(err, <-shaken); err != nil {
		t.Fatal(err)
	}
	sending.buffer = new(bytes.Buffer)
	receiving.buffer = sending.buffer
	return writer, reader, receiving
}

// send writes random bytes, with a record for each size that next returns.
func send(t testing.TB, writer *tls.Conn, total int, next func() int) []byte {
	sent := make([]byte, total)
	_, _ = rand.NewChaCha8([32]byte{}).Read(sent)
	for rest := sent; len(rest) > 0; {
		n, err := writer.Write(rest[:min(next(), len(rest))])
		if err != nil {
			t.Fatal(err)
		}
		rest = rest[n:]
	}
	return sent
}

// receive reads until an error that is no timeout. It destroys the buffer after each Read, as the next user of a pooled one would.
func receive(reader io.Reader, next func() int) (received []byte, err error) {
	buffer := make([]byte, 1<<19)
	for err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		data, n := buffer[:next()], 0
		n, err = reader.Read(data)
		received = append(received, data[:n]...)
		clear(data)
	}
	return received, err
}

func always(size int) func() int { return func() int { return size } }

// This also pins that crypto/tls continues a record after a temporary error of its socket.
func TestAnyRecordsArriveThroughAnyReads(t *testing.T) {
	const oneRecord = 36 << 10 // the TLS connection doubles its buffer until a record fits
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		writer, reader, socket := connect(t, []uint16{tls.VersionTLS12, tls.VersionTLS13}[seed%2], seed%4 < 2)
		socket.random = random
		sent := send(t, writer, 300<<10, func() int { return anySize(random, 17) })
		if err := writer.CloseWrite(); err != nil {
			t.Fatal(err)
		}
		received, err := receive(reader, func() int { return anySize(random, 19) })
		if err != io.EOF || !bytes.Equal(received, sent) {
			t.Fatalf("seed %d: got %d bytes that differ from the %d that were sent, or the error %v", seed, len(received), len(sent), err)
		}
		if reader.BufferSize() > oneRecord {
			t.Fatalf("seed %d: the connection keeps a buffer of %d bytes", seed, reader.BufferSize())
		}
	}
}

func TestOneSystemCallFillsTheBuffer(t *testing.T) {
	const total, buffer = 4 << 20, 256 << 10
	for _, record := range []int{1 << 10, 16 << 10} {
		writer, reader, socket := connect(t, tls.VersionTLS13, true)
		send(t, writer, total, always(record))
		if received, _ := receive(reader, always(buffer)); len(received) != total || socket.reads > total/buffer+4 {
			t.Errorf("records of %d bytes: %d reads brought %d bytes", record, socket.reads, len(received))
		}
		if reader.BufferSize() > 20<<10 {
			t.Errorf("records of %d bytes: the connection keeps a buffer of %d bytes", record, reader.BufferSize())
		}
	}
}

func TestDamageEndsTheStreamAfterTheIntactRecords(t *testing.T) {
	const record, intact = 1000, 9
	for name, damage := range map[string]func(*bytes.Buffer){
		"cut off": func(b *bytes.Buffer) { b.Truncate(b.Len() - record/2) },
		"changed": func(b *bytes.Buffer) { b.Bytes()[b.Len()-record/2] ^= 1 },
	} {
		writer, reader, socket := connect(t, tls.VersionTLS13, true)
		sent := send(t, writer, (intact+1)*record, always(record))
		damage(socket.buffer)
		received, err := receive(reader, always(64<<10))
		if err == io.EOF || !bytes.Equal(received, sent[:intact*record]) {
			t.Errorf("%s: got %d bytes and %v", name, len(received), err)
		}
		if n, again := reader.Read(make([]byte, 64<<10)); n > 0 || !errors.Is(again, err) {
			t.Errorf("%s: after %v, got %d bytes and %v", name, err, n, again)
		}
	}
}
