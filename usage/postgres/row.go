package postgres

import (
	"encoding/json"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype/zeronull"

	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/usage"
)

const (
	columns         = `key, ` + columnsAfterKey
	columnsAfterKey = `version, meter, customer, period, period_start, period_end, checked_at,
		policy, unit, plan_limit, unlimited, denied, granted, waived, writers, percent`
)

// row is an entry as json_populate_recordset reads it.
type row struct {
	Key       string                  `json:"key"`
	Version   int64                   `json:"version"`
	Meter     string                  `json:"meter"`
	Customer  string                  `json:"customer"`
	Period    string                  `json:"period"`
	Start     time.Time               `json:"period_start,omitzero"`
	End       time.Time               `json:"period_end,omitzero"`
	CheckedAt time.Time               `json:"checked_at"`
	Policy    string                  `json:"policy"`
	Unit      string                  `json:"unit"`
	Limit     int64                   `json:"plan_limit"`
	Unlimited bool                    `json:"unlimited"`
	Denied    bool                    `json:"denied"`
	Granted   int64                   `json:"granted"`
	Waived    int64                   `json:"waived"`
	Writers   map[string]quota.Counts `json:"writers"`
	Percent   float64                 `json:"percent"`
}

func rowOf(e usage.Entry) row {
	a, r := e.Account, e.Record
	if r.Writers == nil {
		r.Writers = map[string]quota.Counts{}
	}
	return row{
		Key: a.Key, Version: e.Version, Meter: a.Meter, Customer: encodeCustomer(a.Customer), Period: a.Period,
		Start: a.Start, End: a.End, CheckedAt: a.At, Policy: a.Policy, Unit: e.Unit, Limit: a.Limit, Unlimited: a.Unlimited,
		Denied: e.Denied, Granted: r.Granted, Waived: r.Waived, Writers: r.Writers, Percent: e.Percent(),
	}
}

func encodeCustomer(values []string) string {
	text, _ := json.Marshal(append([]string{}, values...)) //nolint:errchkjson // strings always encode
	return string(text)
}

func scanEntry(from pgx.CollectableRow) (usage.Entry, error) {
	var e usage.Entry
	var customer []byte
	a, r := &e.Account, &e.Record
	err := from.Scan(&a.Key, &e.Version, &a.Meter, &customer, &a.Period, (*zeronull.Timestamptz)(&a.Start), (*zeronull.Timestamptz)(&a.End), &a.At,
		&a.Policy, &e.Unit, &a.Limit, &a.Unlimited, &e.Denied, &r.Granted, &r.Waived, &r.Writers, nil)
	if err == nil {
		err = json.Unmarshal(customer, &a.Customer)
	}
	return e, err
}
