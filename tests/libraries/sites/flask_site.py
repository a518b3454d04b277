"""A site for gunicorn; see run.py. With --preload, the workers inherit the Topic and its open connection."""

from flask import Flask, request

import logbroker

app = Flask(__name__)
events = logbroker.Topic("http://localhost:9094/topics/events")
list(events.read(since="now"))


@app.get("/")
def show_home() -> str:
    return "home"


@app.post("/events")
def add_event() -> tuple[str, int]:
    try:
        place = events.append(request.get_data())
    except logbroker.Error as error:
        return f"{type(error).__name__} {error}", 503
    return f"Stored {place.partition} {place.offset}", 200
