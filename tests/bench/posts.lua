-- For wrk: single POSTs of 256 bytes, each to a random partition. The arguments are PARTITIONS and ACK.
local requests = {}

function init(arguments)
	for partition = 0, arguments[1] - 1 do
		local path = "/topics/t/" .. partition .. (arguments[2] == "forced" and "?ack=forced" or "")
		table.insert(requests, wrk.format("POST", path, { ["Content-Type"] = "text/plain" }, ("x"):rep(255) .. "\n"))
	end
end

function request()
	return requests[math.random(#requests)]
end

function done(summary)
	local errors = summary.errors
	assert(errors.connect + errors.read + errors.write + errors.status == 0, "some requests failed")
	print(("answers %d\nrecords_per_s %d"):format(summary.requests, summary.requests * 1e6 / summary.duration))
end
