package directory

import "github.com/weirhq/weir/quota"

// The subject and the action of the audit entries whose After is a list of Raised.
const (
	RaisedSubject = ReservedPrefix + "included"
	RaisedAction  = "doubt"
)

// Raised says that a check ran under a customer's former plan, because a restore had lost the change, and that the period
// now includes that plan's amount. Copies of a record merge by maximum, so only weir usage include lowers it.
type Raised struct {
	Customer string `json:"customer"`
	// Meter, Subject and Period name the row of the export.
	Meter   string   `json:"meter"`
	Subject []string `json:"subject"`
	Period  string   `json:"period"`
	// Included is the period's amount, and Plan that of the customer's true plan.
	Included quota.Amount `json:"included"`
	Plan     int64        `json:"plan"`
}
