// @ts-check
// Gives `Date` the results of Node where release 0.3.0 had none. Replayed code keeps the failure,
// because it may have handled it, and stored rows and journals then depend on that.

/** @param {string} name @param {(partsOfUtcString: string[]) => string} format */
function correctFormat(name, format) {
  dates[name] = function () {
    if (host.IsReplayed()) return localFormat();
    const text = dates.toUTCString.call(this);
    return text === "Invalid Date" ? text : format(text.split(/,? /));
  };
}

correctFormat("toDateString", ([name, day, month, year]) => `${name} ${month} ${day} ${year}`);
correctFormat("toTimeString", ([, , , , time]) => `${time} GMT+0000 (Coordinated Universal Time)`);
