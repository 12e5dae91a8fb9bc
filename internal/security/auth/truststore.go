package auth

import (
	"crypto/x509"
	"encoding/binary"
)

// jksCertificates returns the trusted certificates of a JKS file. Like Java, and unlike the library, it needs no
// password for that.
func jksCertificates(data []byte) (certificates []*x509.Certificate, err error) {
	take := func(n uint64) []byte {
		if n > uint64(len(data)) {
			data, err = nil, errDamaged
			return make([]byte, 8)
		}
		part := data[:n]
		data = data[n:]
		return part
	}
	number := func() uint64 { return uint64(binary.BigEndian.Uint32(take(4))) }
	skipName := func() { take(uint64(binary.BigEndian.Uint16(take(2)))) }
	take(8) // the magic number and the version
	for entries := number(); entries > 0 && err == nil; entries-- {
		const privateKey = 1
		kind, chain := number(), uint64(1)
		skipName() // the alias
		take(8)    // the time
		if kind == privateKey {
			take(number())
			chain = number()
		}
		for ; chain > 0 && err == nil; chain-- {
			skipName() // the type of the certificate
			if der := take(number()); kind != privateKey && err == nil {
				var c *x509.Certificate
				c, err = x509.ParseCertificate(der)
				certificates = append(certificates, c)
			}
		}
	}
	if err != nil {
		return nil, err
	}
	return certificates, nil
}
