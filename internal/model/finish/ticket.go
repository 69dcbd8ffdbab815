package finish

import (
	"encoding/base64"
	"fmt"

	"google.golang.org/protobuf/proto"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/quota"
)

// Ticket returns a check as the text of a header, with which another program can finish it.
// A ticket is not signed: the caller of Finish has a token, with which it could send the same fields.
func Ticket(c *weirv1.FinishedCheck) (string, error) {
	encoded, err := proto.Marshal(c)
	return base64.RawURLEncoding.EncodeToString(encoded), err
}

// FromTicket returns the check of a ticket.
func FromTicket(ticket string) (*weirv1.FinishedCheck, error) {
	c := &weirv1.FinishedCheck{}
	encoded, err := base64.RawURLEncoding.DecodeString(ticket)
	if err != nil || proto.Unmarshal(encoded, c) != nil || c.GetRequestId() == "" {
		return nil, fmt.Errorf("%w: ticket: cannot be read; send the header Weir-Ticket unchanged", quota.ErrInvalid)
	}
	return c, nil
}
