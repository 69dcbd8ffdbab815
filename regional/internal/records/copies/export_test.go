package copies

var NewLedger = newLedger
