package chaos

import (
	"bytes"
	"net"
	"time"
)

// Relay delivers each byte OneWay after it was sent, and then closes the destination.
func Relay(from, to net.Conn) {
	type packet struct {
		data []byte
		due  time.Time
	}
	inFlight := make(chan packet, 1024)
	go func() {
		defer close(inFlight)
		buffer := make([]byte, 32<<10)
		for n, err := from.Read(buffer); err == nil; n, err = from.Read(buffer) {
			inFlight <- packet{bytes.Clone(buffer[:n]), time.Now().Add(OneWay)}
		}
	}()
	for p := range inFlight {
		time.Sleep(time.Until(p.due))
		_, _ = to.Write(p.data) // after a failure, the other direction closes from
	}
	_ = to.Close()
}
