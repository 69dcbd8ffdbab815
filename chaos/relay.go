package chaos

import (
	"net"
	"time"
)

// Relay copies from one connection to another with a delay of OneWay, and then closes the second.
func Relay(from, to net.Conn) {
	type chunk struct {
		due  time.Time
		data []byte
	}
	chunks := make(chan chunk, 10_000)
	go func() {
		defer close(chunks)
		for {
			data := make([]byte, 4096)
			n, err := from.Read(data)
			if err != nil {
				return
			}
			chunks <- chunk{time.Now().Add(OneWay), data[:n]}
		}
	}()
	for w := range chunks {
		time.Sleep(time.Until(w.due))
		_, _ = to.Write(w.data) // the reader notices a failure
	}
	_ = to.Close()
}
