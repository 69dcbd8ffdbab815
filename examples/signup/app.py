"""Signs up customers, limits their API calls, and shows their usage. See docs/guides/manage-customers.md."""

import hashlib
import os
from datetime import UTC, datetime, time, timedelta
from pathlib import Path
from typing import Annotated

import weir
from fastapi import Depends, FastAPI, Header, HTTPException
from fastapi.staticfiles import StaticFiles
from weir.fastapi import install, rate_limit

manager = weir.AsyncManager("localhost:8080", token=os.getenv("WEIR_TOKEN"))  # the coordinator
client = weir.AsyncClient("localhost:8081", token=os.getenv("WEIR_TOKEN"))  # a node

app = FastAPI()
install(app, client, key_header="X-Api-Key")
app.mount("/usage", StaticFiles(directory=Path(__file__).parent / "static", html=True))

# Customer ids by the fingerprint of their API key. This stands in for your database.
owners: dict[str, str] = {}

Key = Annotated[str, Header(alias="X-Api-Key", default_factory=str)]


def fingerprint(key: str) -> str:
    return hashlib.sha256(key.encode()).hexdigest()


def store_key(customer: weir.Customer) -> str:
    """Remember the generated API key of a new customer, and return it."""
    assert customer.api_key
    owners[fingerprint(customer.api_key)] = customer.id
    return customer.api_key


async def authenticate(key: Key) -> str:
    customer = owners.get(fingerprint(key))
    if customer is None:
        raise HTTPException(401)
    return customer


async def own_balance(customer: Annotated[str, Depends(authenticate)]) -> weir.Balance:
    return await manager.balance(customer)


Account = Annotated[weir.Balance, Depends(own_balance)]


def quota_of(account: weir.Balance) -> weir.LimitBalance:
    return next(limit for limit in account.limits if limit.meter)  # only quotas have one


@app.post("/signup/{customer}")
async def sign_up(customer: str, name: str | None = None) -> str:
    try:
        return store_key(await manager.create_customer(customer, name=name, plan="starter", generate_key=True))
    except weir.AlreadyExistsError:
        raise HTTPException(409) from None
    except weir.InvalidRequestError:
        raise HTTPException(400) from None


@app.get("/api/reports", dependencies=[Depends(authenticate), Depends(rate_limit())])
async def reports() -> list[str]:
    return []


@app.get("/account")
async def show(account: Account) -> dict[str, object]:
    calls = quota_of(account)
    return {"plan": account.plan, "used": calls.used, "remaining": calls.remaining, "renews": calls.renews}


@app.get("/account/usage")
async def show_usage(account: Account) -> dict[str, object]:
    calls = quota_of(account)
    assert calls.meter
    usage = await manager.usage(account.id, meter=calls.meter, period=calls.period, daily=True, breakdown=True)
    customer = await manager.get_customer(account.id)

    return {
        "name": customer.name or customer.id,
        "plan": account.plan,
        "used": calls.used,
        "remaining": calls.remaining,
        "days": [day for period in usage.periods for day in period.days],
        "breakdown": [row for period in usage.periods for row in period.breakdown],
    }


@app.post("/account/upgrade", status_code=204)
async def upgrade(account: Account) -> None:  # take the payment first
    billing_day = datetime.now(UTC).day if account.plan == "trial" else None  # the first paid month starts today
    await manager.update_customer(account.id, plan="business", billing_day=billing_day)


@app.post("/account/key")
async def add_key(account: Account) -> str:
    added = await manager.add_key(account.id)
    assert added.api_key
    owners[fingerprint(added.api_key)] = account.id
    return added.api_key


@app.delete("/account/key", status_code=204)
async def revoke(account: Account, key: Key) -> None:
    owners.pop(fingerprint(key), None)
    await manager.revoke_key(account.id, key)


@app.post("/trial/{customer}")
async def start_trial(customer: str) -> str:
    end = datetime.combine(datetime.now(UTC) + timedelta(days=14), time.min, UTC)
    paid = weir.Change(plan="starter", at=end)
    new = await manager.create_customer(customer, plan="trial", schedule=paid, billing_day=end.day, generate_key=True)
    return store_key(new)


@app.post("/account/downgrade", status_code=204)
async def downgrade(account: Account, leave: bool = False) -> None:
    change = weir.Change(plan="closed" if leave else "starter", at="period-end")
    await manager.update_customer(account.id, schedule=change)


@app.put("/account/cap", status_code=204)
async def set_cap(account: Account, calls: int | None = None) -> None:
    await manager.update_customer(account.id, caps={"calls": calls})  # None removes it


@app.get("/account/next")
async def next_plan(account: Account) -> weir.PendingChange | None:
    return account.next_plan
