The file app.js
