package directory

import "github.com/weirhq/weir/internal/base/secrecy"

// CredentialProblem says why an attribute that looks like a credential is refused, and how to name it.
func CredentialProblem(name string, level secrecy.Level) *FieldError {
	problem := "looks like a key or password, which an attribute would store as it is. For API keys, name the column apiKey or use weir customer key add. " +
		"Leave other secrets out. If it is no secret, end the name with what it holds, as in key_account or token_limit"
	if level == secrecy.Doubtful {
		problem += ", or first use it in a policy"
	}
	return &FieldError{name, problem}
}
