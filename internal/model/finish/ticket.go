package finish

import (
	"encoding/base64"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/model/ending"
	"github.com/weirhq/weir/internal/model/receipt"
	"github.com/weirhq/weir/quota"
)

// Ticket returns a check as the text of a header, with which another program can finish it.
// A ticket is not signed: the caller of Finish has a token, with which it could send the same fields.
func Ticket(c *weirv1.FinishedCheck) (string, error) {
	check := checkOf(c)
	if check.GetCheckedAtMs() == 0 { // the check charged no quota, but the ticket needs an age
		check.CheckedAtMs = time.Now().UnixMilli()
		if r, err := receipt.Parse(c.GetReceipt()); err == nil {
			check.CheckedAtMs = r.At.UnixMilli()
		}
	}

	encoded, err := proto.Marshal(check)
	return base64.RawURLEncoding.EncodeToString(encoded), err
}

// checkOf returns the fields of c that describe the check, and not how its request has ended.
func checkOf(c *weirv1.FinishedCheck) *weirv1.FinishedCheck {
	return &weirv1.FinishedCheck{
		Attributes: c.GetAttributes(), Holder: c.GetHolder(), RequestId: c.GetRequestId(), Receipt: c.GetReceipt(),
		CheckedAtMs: c.GetCheckedAtMs(), Estimate: c.Estimate, Estimates: c.GetEstimates(), Undecided: c.GetUndecided(),
	}
}

// FromTicket returns the check of a ticket.
func FromTicket(ticket string) (*weirv1.FinishedCheck, error) {
	c := &weirv1.FinishedCheck{}
	encoded, err := base64.RawURLEncoding.DecodeString(ticket)
	if err != nil || proto.Unmarshal(encoded, c) != nil || c.GetRequestId() == "" || c.GetCheckedAtMs() == 0 {
		return nil, fmt.Errorf("%w: ticket: cannot be read; send the header Weir-Ticket unchanged", quota.ErrInvalid)
	}
	return checkOf(c), nil
}

// Redeem returns c with the fields that its ticket stands for. Without a ticket, it returns c.
func Redeem(c *weirv1.FinishedCheck) (*weirv1.FinishedCheck, error) {
	if c.GetTicket() == "" {
		return c, nil
	}
	if proto.Size(checkOf(c)) > 0 {
		return nil, fmt.Errorf("%w: ticket: already describes the check; send only cost, costs, status, replayed, bill_errors or refund with it", quota.ErrInvalid)
	}
	whole, err := FromTicket(c.GetTicket())
	if err != nil {
		return nil, err
	}

	if end := time.UnixMilli(whole.GetCheckedAtMs()).Add(ending.TicketLife); time.Now().After(end) {
		return nil, fmt.Errorf("%w: ticket: expired at %s, 24 hours after its request, so a repeat cannot be recognised; "+
			"charge the cost with Settle, and the customer's attributes", quota.ErrInvalid, end.UTC().Format(time.RFC3339))
	}
	proto.Merge(whole, c)
	return whole, nil
}
