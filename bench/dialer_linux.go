package main

import (
	"errors"
	"syscall"

	"golang.org/x/sys/unix"
)

// choosePortLate leaves a socket's port to its connect. A bind would search all ports in use,
// and thousands of those at once take the CPU from the servers.
func choosePortLate(_, _ string, socket syscall.RawConn) error {
	var failure error
	err := socket.Control(func(fd uintptr) {
		failure = unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_BIND_ADDRESS_NO_PORT, 1)
	})
	return errors.Join(err, failure)
}
