"""A site for uvicorn; see run.py."""

from fastapi import FastAPI, Request
from fastapi.responses import PlainTextResponse

import logbroker

app = FastAPI()
events = logbroker.AsyncTopic("http://localhost:9094/topics/events")


@app.get("/")
async def show_home() -> PlainTextResponse:
    return PlainTextResponse("home")


@app.post("/events")
async def add_event(request: Request) -> PlainTextResponse:
    try:
        place = await events.append(await request.body())
    except logbroker.Error as error:
        return PlainTextResponse(f"{type(error).__name__} {error}", 503)
    return PlainTextResponse(f"Stored {place.partition} {place.offset}")
