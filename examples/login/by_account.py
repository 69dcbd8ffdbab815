# For the settings.py of a project with django-allauth. See docs/guides/protect-a-login.md.


def by_account(request: object, credentials: dict[str, str]) -> dict[str, str | None]:
    """Count the attempts for an account's username and all its email addresses together."""
    from allauth.account.models import EmailAddress  # settings load before models
    from django.contrib.auth import get_user_model

    User = get_user_model()
    given = credentials.get("username") or credentials.get("email") or credentials.get("phone") or ""
    name = User.normalize_username(given).strip()

    if "@" in name:
        address = EmailAddress.objects.filter(email__iexact=name).order_by("-verified", "pk").first()
        user = address.user if address else User.objects.filter(email__iexact=name).first()
        name = user.get_username() if user else name
    return {"username": name.casefold() or None}
