package freeport

import (
	"fmt"
	"io"
	"net"
)

// reservePort marks a port as reserved until this process exits. It uses an abstract Unix socket, because only one
// process can bind a given name and no file is left behind.
func reservePort(port int) (io.Closer, error) {
	return net.Listen("unix", fmt.Sprintf("@rollcall-port-%d", port))
}
